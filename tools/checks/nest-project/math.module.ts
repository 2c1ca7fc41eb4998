import { Controller, Module } from '@nestjs/common'
import { MessagePattern } from '@nestjs/microservices'
import { cluster } from './cluster'

@Controller()
class MathController {
  @MessagePattern({ cmd: 'sum' })
  sum(numbers: number[]) {
    return numbers.reduce((sum, n) => sum + n, 0)
  }
}

@Module({ imports: [cluster], controllers: [MathController] })
export class MathModule {} // oxlint-disable-line typescript/no-extraneous-class
