import type { Client, RequestOptions } from './index.js';

/** Where a session is kept, such as `localStorage` or `sessionStorage`. It must be synchronous. */
export interface SessionStorage {
  getItem(key: string): string | null;
  setItem(key: string, value: string): void;
  removeItem(key: string): void;
}

/**
 * Sign-up and sessions. The access token is refreshed automatically. A change of user has the same
 * effect on requests and live queries as `setToken`.
 */
export class Auth {
  /** Use `client.auth` instead. */
  constructor(client: Pick<Client, 'setToken'>);
  /** The signed-in user. It becomes null when the client finds that the session has ended. */
  readonly user: string | null;
  /** Calls the listener now and whenever `user` changes. Returns a function that unsubscribes. */
  subscribe: (listener: (user: string | null) => void) => () => void;
  /** Creates a user and signs it in. Returns the name, which the server converts to lower case. */
  signUp(user: string, password: string, options?: RequestOptions): Promise<string>;
  /** Starts a session and returns the user's name. If it fails, the current session continues. */
  signIn(user: string, password: string, options?: RequestOptions): Promise<string>;
  /** Obtains a new access token now. Rejects with `unauthorized` if the session has ended. */
  refresh(options?: RequestOptions): Promise<void>;
  /** Sets the signed-in user's password. This session continues, and the user's others end. */
  changePassword(password: string, newPassword: string, options?: RequestOptions): Promise<void>;
  /**
   * Signs out immediately, and then ends the session on the server. If the promise is rejected, the
   * session may remain valid there until the call is repeated. With `storage`, a reload repeats it.
   */
  signOut(options?: RequestOptions): Promise<void>;
}
