export { deepEqual as equal, rejects } from 'node:assert/strict';

export const url = process.env.DATABASE_URL;

/** Reports a step to the Go test. @param {string} name @param {() => Promise<void>} run */
export async function step(name, run) {
  try {
    await run();
    console.log(`ok: ${name}`);
  } catch (error) {
    console.log(`${error.stack}\n${error.cause ?? ''}\nfailed: ${name}`);
  }
}
