import { KalamError } from './error.js';
import { randomKey } from './key.js';
import { again } from './retry.js';
import { Session } from './session.js';
import { anonymous, isUnauthorized } from './tokens.js';

/** @import { Client } from './client.js' */
/** @import { RequestOptions } from './index.js' */
/** @typedef {{ user: string, refreshToken: string }} Login */

/** @type {WeakMap<object, Auth[]>} the users of each storage; a page has no events for its own writes */
const sharing = new WeakMap();

/** Sign-up and the session of a client's user. */
export class Auth {
  #client;
  #storageKey;
  #endingKey; // of the stored copy of #ending
  #connection; // sends requests without credentials, and outlives a change of user
  /** @type {Login | undefined} */
  #login;
  /** @type {string | undefined} an access token that the client has not used yet */
  #nextToken;
  /** @type {Set<() => void>} */
  #listeners = new Set();
  /** @type {Set<string>} the refresh tokens of former sessions that may not have ended yet */
  #ending = new Set();
  #calls = 0; // of signUp, signIn and signOut
  #decided = 0; // the latest of these calls that has taken effect

  /** @param {Client} client */
  constructor(client) {
    this.#client = client;
    this.#storageKey = `kalam.session:${client.address}`;
    this.#endingKey = `kalam.signout:${client.address}`;
    const headers = Object.entries(client.session.headers);
    const others = headers.filter(([name]) => name.toLowerCase() !== 'authorization');
    this.#connection = new Session(client, Object.fromEntries(others), undefined);
    const { storage } = client.settings;
    if (!storage || client.session.token || others.length < headers.length) return;
    if (this.#read(this.#storageKey) instanceof Object) {
      throw new TypeError('the storage option must be synchronous, like localStorage: getItem must return a string or null');
    }
    this.#switchTo(this.#load());
    globalThis.addEventListener?.('storage', ({ key }) => {
      if (key === null || key === this.#storageKey) this.#followStorage();
    });
    sharing.set(storage, [...(sharing.get(storage) ?? []), this]);
    queueMicrotask(() => this.#loadEnding().forEach((token) => this.#discard(token))); // once the client is constructed
  }

  #followStorage() {
    const stored = this.#load();
    if (stored?.refreshToken === this.#login?.refreshToken) return;
    if (this.#login) this.#discard(this.#login.refreshToken); // the other client may not have known it
    this.#switchTo(stored);
  }

  get user() {
    return this.#login?.user ?? null;
  }

  /** @param {(user: string | null) => void} listener */
  subscribe = (listener) => {
    let last = this.user;
    const notify = () => {
      if (last !== this.user) listener((last = this.user));
    };
    this.#listeners.add(notify);
    listener(last);
    return () => void this.#listeners.delete(notify);
  };

  /**
   * @param {string} user
   * @param {string} password
   * @param {RequestOptions} [options]
   */
  signUp(user, password, options = {}) {
    return this.#start('signup', { user, password }, options);
  }

  /**
   * @param {string} user
   * @param {string} password
   * @param {RequestOptions} [options]
   */
  signIn(user, password, options = {}) {
    return this.#start('signin', { user, password }, options);
  }

  /** @param {RequestOptions} [options] */
  async refresh(options = {}) {
    const login = this.#requireLogin();
    const token = await this.#fetchToken(login, (body) => this.#send('refresh', body, options));
    if (login === this.#login) await this.#useToken(token);
  }

  /**
   * @param {string} password
   * @param {string} newPassword
   * @param {RequestOptions} [options]
   */
  async changePassword(password, newPassword, options = {}) {
    const { refreshToken } = this.#requireLogin();
    await this.#send('password', { refresh_token: refreshToken, password, new_password: newPassword }, options);
  }

  /** @param {RequestOptions} [options] */
  async signOut(options = {}) {
    const tokens = new Set([this.#login?.refreshToken, this.#load()?.refreshToken, ...this.#ending, ...this.#loadEnding()]);
    this.#decided = ++this.#calls;
    this.#save(undefined);
    this.#switchTo(undefined);
    await Promise.all([...tokens].map(async (token) => token && this.#end(token, (body) => this.#send('signout', body, options))));
  }

  #requireLogin() {
    if (!this.#login) throw new KalamError({ code: 'unauthorized', message: 'no user is signed in' }, 401);
    return this.#login;
  }

  /**
   * Replaces the access token without a change of user.
   * @param {string} token
   */
  #useToken(token) {
    this.#nextToken = token;
    const { tokens } = this.#client.session;
    return tokens?.other(tokens.last);
  }

  /**
   * @param {string} action
   * @param {object} credentials
   * @param {RequestOptions} options
   * @returns {Promise<string>}
   */
  async #start(action, credentials, options) {
    const call = ++this.#calls;
    const { user, token, refresh_token: refreshToken } = await this.#send(action, credentials, options);
    if (call < this.#decided) {
      this.#discard(refreshToken);
      throw new KalamError({ code: 'user_changed', message: 'a later sign-in or sign-out has replaced this one' }, 0);
    }
    this.#decided = call;
    if (this.#login) this.#discard(this.#login.refreshToken);
    this.#save({ user, refreshToken });
    this.#switchTo({ user, refreshToken }, token);
    return user;
  }

  /**
   * Ends a session that was replaced. If the request fails, the next signOut or reload repeats it.
   * @param {string} token
   */
  #discard(token) {
    this.#end(token, (body) => this.#connection.ask(requestOf('signout', body))).catch(() => undefined);
  }

  /**
   * Ends a session on the server, and keeps its token until that has succeeded.
   * @param {string} token
   * @param {(body: object) => Promise<unknown>} send
   */
  async #end(token, send) {
    const others = () => this.#loadEnding().filter((other) => other !== token);
    this.#ending.add(token);
    this.#write(this.#endingKey, [...others(), token].join(' '));
    const forget = () => {
      this.#ending.delete(token);
      this.#write(this.#endingKey, others().join(' '));
    };
    await send({ refresh_token: token }).then(forget, (error) => {
      if (error instanceof KalamError && error.code === 'bad_request') forget(); // the token is damaged
      throw error;
    });
  }

  #loadEnding() {
    return String(this.#read(this.#endingKey) ?? '').split(' ').filter(Boolean);
  }

  /**
   * @param {Login | undefined} login
   * @param {string} [token] its first access token
   */
  #switchTo(login, token) {
    if (login && login.user === this.#login?.user) { // requests and live queries continue
      this.#login.refreshToken = login.refreshToken;
      if (token) void this.#useToken(token);
      return;
    }
    this.#login = login;
    this.#nextToken = token;
    this.#client.setToken(login ? () => this.#takeToken(login) : anonymous);
    if (login) {
      this.#client.session.begin(undefined).signal.addEventListener('abort', () => {
        if (this.#login !== login) return;
        this.#login = undefined; // the program has called setToken
        this.#save(undefined);
        this.#discard(login.refreshToken);
        this.#notify();
      });
    }
    this.#notify();
  }

  #notify() {
    for (const notify of this.#listeners) {
      try {
        notify();
      } catch (error) {
        (globalThis.reportError ?? console.error)(error);
      }
    }
  }

  /**
   * Returns the next access token. It makes one attempt, because its callers retry.
   * @param {Login} login
   */
  #takeToken(login) {
    const token = login === this.#login && this.#nextToken;
    if (!token) return this.#fetchToken(login, (body) => this.#connection.ask(requestOf('refresh', body)));
    this.#nextToken = undefined;
    return token;
  }

  /**
   * Requests an access token, and signs out if the session has ended.
   * @param {Login} login
   * @param {(body: object) => Promise<{ token: string }>} send
   * @returns {Promise<string>}
   */
  async #fetchToken(login, send) {
    const { refreshToken } = login;
    try {
      return (await send({ refresh_token: refreshToken })).token;
    } catch (error) {
      if (!isUnauthorized(error) || error.code !== 'unauthorized' || login !== this.#login) throw error;
      if (refreshToken === login.refreshToken) {
        const stored = this.#load(); // another tab may have signed in again
        const same = stored?.refreshToken === login.refreshToken;
        if (same) this.#save(undefined);
        this.#switchTo(same ? undefined : stored);
      }
      if (login !== this.#login) throw error;
      return this.#fetchToken(login, send); // the same user has a new session
    }
  }

  /**
   * Sends a request with retries. A rate-limited password is not retried, because a person is
   * waiting for the result.
   * @param {string} action
   * @param {object} body
   * @param {RequestOptions} options
   */
  async #send(action, body, { signal = new AbortController().signal }) {
    const request = requestOf(action, body);
    const reply = await again(this.#connection, signal, () => this.#connection.ask(request, signal).catch((error) => {
      if ('password' in body && error instanceof KalamError && error.status === 429) return error;
      throw error;
    }));
    if (reply instanceof KalamError) throw reply;
    return reply;
  }

  /**
   * @param {string} key
   * @returns {unknown}
   */
  #read(key) {
    try {
      return this.#client.settings.storage?.getItem(key);
    } catch {
      return null; // the storage is blocked
    }
  }

  /** @returns {Login | undefined} */
  #load() {
    try {
      const { user, refreshToken } = JSON.parse(String(this.#read(this.#storageKey) ?? '{}'));
      return typeof user === 'string' && typeof refreshToken === 'string' ? { user, refreshToken } : undefined;
    } catch {
      return undefined; // the entry is damaged
    }
  }

  /** @param {Login | undefined} login */
  #save(login) {
    const { storage } = this.#client.settings;
    // A full storage must not keep the previous user.
    if (!storage || !(this.#write(this.#storageKey, login && JSON.stringify(login)) || this.#write(this.#storageKey, undefined))) return;
    for (const other of sharing.get(storage) ?? []) {
      if (other !== this && other.#storageKey === this.#storageKey) queueMicrotask(() => other.#followStorage());
    }
  }

  /**
   * Stores a value, or removes an empty one. Returns false if the storage is full or blocked.
   * @param {string} key
   * @param {string | undefined} value
   */
  #write(key, value) {
    const { storage } = this.#client.settings;
    try {
      if (value) storage?.setItem(key, value);
      else storage?.removeItem(key);
      return true;
    } catch {
      return false;
    }
  }
}

/**
 * @param {string} action
 * @param {object} body
 */
function requestOf(action, body) {
  return { path: `/v1/auth/${action}`, body: JSON.stringify(body), key: randomKey() };
}
