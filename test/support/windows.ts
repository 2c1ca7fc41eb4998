/** Tests on Windows, and tests of its code on other systems. */
import { vi } from 'vitest'

export const IS_WINDOWS = process.platform === 'win32'

/** Makes the modules that an isolated test imports afterwards behave as on Windows. */
export async function loadAsWindows(): Promise<void> {
  const { platform } = process
  vi.resetModules()
  Object.defineProperty(process, 'platform', { value: 'win32' })
  await import('../../src/common/files/windows.ts').finally(() => Object.defineProperty(process, 'platform', { value: platform }))
}
