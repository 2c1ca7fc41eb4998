/** The job that the client and the workers share. */
import * as t from 'io-ts'
import { defineStream } from 'rx-cluster'

/** The request is a number of frames, and each value is the percentage that is done. */
export const Render = defineStream({ name: 'render', request: t.number, value: t.number })
