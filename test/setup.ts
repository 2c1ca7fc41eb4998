/** Runs before each test file. */
import { afterAll } from 'vitest'
import { removeFolders } from '../harness/temp-folder.js'
import './cached-stacks.ts'

afterAll(() => removeFolders())
