import { Auth } from './auth.js';
import { KalamError } from './error.js';
import { eventTableOf } from './eventtable.js';
import { LiveRows } from './live.js';
import { LiveSet } from './liveset.js';
import { Outage } from './outage.js';
import { Frontier } from './position.js';
import { Session } from './session.js';
import { callOf, resultsOf, single, statementOf } from './statement.js';
import { Subscription } from './subscription.js';
import { tableOf } from './table.js';
import { transact } from './transaction.js';
import { work } from './work.js';
import { isOrdered, sharedOf } from './writes.js';
import { anonymous } from './tokens.js';

/**
 * @import { ClientOptions, EventTableOptions, Handler, LiveOptions, RequestOptions, Result,
 * StatementOptions, SubscribeOptions, Table, Token, Transaction, TransactionOptions,
 * WorkOptions } from './index.js'
 */

/** A client of one server. */
export class Client {
  seen = new Frontier();
  /** @type {LiveSet} */
  liveSet = new LiveSet(this);

  /**
   * @param {string | URL} [address]
   * @param {ClientOptions} [options]
   */
  constructor(address = globalThis.location?.origin, options = {}) {
    const url = new URL(address);
    if (!/^https?:$/.test(url.protocol)) throw new TypeError(`${address} is not the address of a server: use http://host:port`);
    const user = userOf(url);
    url.username = url.password = ''; // fetch takes no address with a user
    this.address = url.href.replace(/\/$/, '');
    this.settings = { backoff: { first: 100, longest: 10_000 }, namespace: 'default', ...options };
    this.outage = new Outage(this.address, options.onRetry);
    /** @type {Session} */
    this.session = new Session(this, { ...user, ...options.headers }, options.token);
    /** @type {Auth} */
    this.auth = new Auth(this);
  }

  /** Keeps Vue from wrapping the object in a proxy, which cannot access private fields. */
  get [Symbol.toStringTag]() {
    return 'KalamClient';
  }

  /** @param {Token | null | undefined} token */
  setToken(token) {
    const former = this.session;
    if (typeof token === 'string' && token === former.token) return;
    const headers = Object.entries(former.headers).filter(([name]) => name.toLowerCase() !== 'authorization');
    this.session = new Session(this, Object.fromEntries(headers), token || (this.settings.storage ? anonymous : undefined));
    former.end();
    this.liveSet.changeUser();
  }

  /**
   * @param {string | null} sql
   * @param {LiveOptions} [options]
   * @returns {any} live rows of the caller's type
   */
  live(sql, options = {}) {
    return new LiveRows(this, sql, options);
  }

  /**
   * @param {string} sql
   * @param {SubscribeOptions} [options]
   * @returns {any} a subscription to rows of the caller's type
   */
  subscribe(sql, options = {}) {
    return new Subscription(this, sql, options);
  }

  /**
   * @param {string} sql
   * @param {StatementOptions} [options]
   * @returns {Promise<any>} a result with rows of the caller's type
   */
  query(sql, options) {
    return this.session.deliveries.track(() => this.exec(sql, options).then(single));
  }

  /**
   * @param {string} sql
   * @param {StatementOptions} [options]
   * @returns {Promise<Result[]>}
   */
  exec(sql, options = {}) {
    return this.session.deliveries.track(async () => {
      const request = statementOf(this, sql, options);
      const sent = isOrdered(sql) ? this.session.writes.add(request, sharedOf(sql), options.signal) : this.session.send(request, options.signal);
      return resultsOf(this, sent);
    });
  }

  /**
   * @param {string} name
   * @param {object} [args]
   * @param {StatementOptions} [options]
   * @returns {Promise<any>} a result with rows of the caller's type
   */
  call(name, args = {}, options = {}) {
    const { deliveries, writes } = this.session;
    return deliveries.track(async () => single(await resultsOf(this, writes.add(callOf(this, name, args, options), undefined, options.signal))));
  }

  /**
   * @template T
   * @param {(tx: Transaction) => T | Promise<T>} run
   * @param {TransactionOptions} [options]
   * @returns {Promise<T>}
   */
  transaction(run, options = {}) {
    return transact(this, run, options);
  }

  /**
   * @param {string} name
   * @returns {Table}
   */
  table(name) {
    return tableOf(this, name);
  }

  /**
   * @param {string} name
   * @param {EventTableOptions} [options]
   */
  eventTable(name, options = {}) {
    return eventTableOf(this, name, options);
  }

  /**
   * @param {string} queue
   * @param {Handler<any>} handle
   * @param {WorkOptions} [options]
   * @returns {Promise<void>}
   */
  work(queue, handle, options = {}) {
    return work(this, queue, handle, options);
  }

  /** @param {RequestOptions} [options] */
  async health(options = {}) {
    const health = await this.session.ask({ path: '/health' }, options.signal);
    if (health?.status === 'starting' || health?.status === 'leaving') {
      throw new KalamError({ code: 'not_ready', message: `the node is ${health.status}: ${health.reason}` }, 503);
    }
  }

  /**
   * The position that a read must include.
   * @param {{ atLeast?: string }} options
   */
  atLeast(options) {
    return options.atLeast ?? (this.settings.readOwnWrites ? this.seen.toString() : undefined);
  }
}

/**
 * Returns the header that signs the user of an address in, if it has one.
 * @param {URL} url
 * @returns {Record<string, string>}
 */
function userOf({ username, password }) {
  if (!username) return {};
  const bytes = new TextEncoder().encode(`${decodeURIComponent(username)}:${decodeURIComponent(password)}`);
  return { Authorization: `Basic ${btoa(String.fromCharCode(...bytes))}` };
}
