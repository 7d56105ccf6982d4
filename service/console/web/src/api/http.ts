import { Client, type ClientOptions, KalamError } from 'kalam-link';

/** The address of the server, which may have a path prefix behind a proxy. */
export const address = new URL('..', location.href).href.replace(/\/$/, '');

/** The token of this tab. Signing in or out reloads the page, so that no data of a user remains. */
export const token = sessionStorage.getItem('kalam.token') ?? undefined;

export const clientOptions: ClientOptions = {
  token,
  patience: 5000,
  backoff: { first: 200, longest: 2000 },
  onRetry: () => {},
};

export const client = new Client(address, clientOptions);

export interface Problem {
  message: string;
  code?: string;
  hint?: string;
  statement?: number;
  position?: number;
}

/** An error that the server has reported. */
export class Refusal extends Error {
  constructor(readonly problem: Problem) {
    super(problem.message);
  }
}

export function problemOf(error: unknown): Problem {
  if (error instanceof Refusal) return error.problem;
  if (error instanceof KalamError) {
    const { code, hint, message } = error;
    return { code, hint, message: message.replace(`${code}: `, '').replace(` (${hint})`, '') };
  }
  if (error instanceof TypeError && /fetch|network|load failed/i.test(error.message)) {
    return { code: 'unreachable', message: 'The server does not respond.' };
  }
  return { message: error instanceof Error ? error.message : String(error) };
}

/** Reports whether an error is likely to end without the user's help. */
export function isTemporary(error: unknown): boolean {
  return ['unreachable', 'not_ready', 'shutting_down', 'overloaded', 'rate_limited', 'http_status'].includes(
    problemOf(error).code ?? '',
  );
}

export interface Call {
  body?: string | Blob;
  signal?: AbortSignal;
  authorization?: string;
  idempotencyKey?: string;
}

/** Sends one request, which is a POST if it has a body. */
export function send(
  path: string,
  { body, signal, idempotencyKey, authorization = token && `Bearer ${token}` }: Call = {},
): Promise<Response> {
  const headers = {
    ...(authorization && { authorization }),
    ...(idempotencyKey && { 'idempotency-key': idempotencyKey }),
    ...(body && { 'content-type': body instanceof Blob ? 'application/octet-stream' : 'application/json' }),
  };
  return fetch(address + path, { method: body ? 'POST' : 'GET', headers, body, signal });
}

/** Returns a successful response, and throws the error of any other. */
export async function checked(response: Response): Promise<Response> {
  if (response.ok) return response;
  const reply = await response.json().catch(() => ({}));
  if (reply.error?.message) throw new Refusal(reply.error);
  throw new Refusal(
    reply.message ? reply : { code: 'http_status', message: `The response has status ${response.status}.` },
  );
}

export async function request<T>(path: string, call?: Call): Promise<T> {
  return (await checked(await send(path, call))).json();
}
