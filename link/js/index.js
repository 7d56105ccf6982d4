export { Client } from './client.js';
export { KalamError, WriterError } from './error.js';
export { stringify } from './json.js';
