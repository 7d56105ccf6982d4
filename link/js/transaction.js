import { KalamError, mayPass } from './error.js';
import { keyOf } from './key.js';
import { checkOptions } from './options.js';
import { resultsOf, single, statementOf } from './statement.js';

/** @import { Client } from './client.js' */
/** @import { Result, StatementOptions, Transaction, TransactionOptions } from './index.js' */

const ended = (message = 'the transaction has ended') => new KalamError({ code: 'no_transaction', sqlstate: '25P01', message }, 0);

/** The server's session of one transaction. It sends statements one at a time, in call order. */
class SqlSession {
  #id = 'new';
  #state = ''; // of the last response
  /** @type {KalamError | undefined} */
  #ended;
  /** @type {Promise<unknown>} */
  #last = Promise.resolve();

  /**
   * @param {Client} client
   * @param {TransactionOptions} options
   */
  constructor(client, options) {
    this.client = client;
    this.user = client.session;
    this.options = options;
  }

  /**
   * @param {string} sql
   * @param {StatementOptions} [own]
   * @returns {Promise<Result[]>}
   */
  async exec(sql, own) {
    const options = { ...this.options, ...own };
    const request = { ...statementOf(this.client, sql, options, this.#id), observe: this.#observe };
    const result = this.#last.then(async () => {
      if (this.#ended) throw this.#ended;
      this.#state = '';
      try {
        return await resultsOf(this.client, this.user.send(request, options.signal));
      } catch (error) {
        const failed = this.#state === 'failed' || (error instanceof KalamError && error.statement > 0);
        if (!failed) this.#ended = ended(`the transaction has ended, because a request failed: ${error}`);
        throw error;
      } finally {
        if (this.#state === 'idle') this.#ended = ended();
      }
    });
    this.#last = result.catch(() => {});
    return result;
  }

  /** @param {Headers} headers */
  #observe = (headers) => {
    this.#id = headers.get('Kalam-Session') ?? this.#id;
    this.#state = headers.get('Kalam-Transaction') ?? '';
  };

  async commit() {
    await this.#last;
    this.options.signal?.throwIfAborted();
    if (this.#ended ?? this.user.ended) throw this.#ended ?? this.user.ended;
    await this.exec('COMMIT').catch((cause) => {
      if (cause instanceof KalamError && !mayPass(cause) && cause.code !== 'internal' && (this.#state || cause.code === 'unknown_session')) throw cause;
      throw Object.assign(new KalamError({ code: 'commit_unknown', sqlstate: '08007', message: `the outcome of the commit is unknown: ${cause}` }, 0), { cause });
    });
  }

  /** Rolls back. If the request is lost, the server does so after a timeout. */
  async close() {
    this.#ended = ended();
    if (this.#id !== 'new') await this.user.ask({ path: `/v1/sessions/${this.#id}`, method: 'DELETE', key: keyOf({}) }).catch(() => {});
  }
}

/**
 * Calls run with a handle that is valid until it has finished.
 * @template T
 * @param {SqlSession} session
 * @param {(tx: Transaction) => T | Promise<T>} run
 * @returns {Promise<T>}
 */
async function within(session, run) {
  let open = true;
  let nested = false;
  /** @type {Transaction['exec']} */
  const exec = (sql, options) => (open ? session.exec(sql, options) : Promise.reject(ended()));
  /** @type {Transaction['transaction']} */
  const transaction = async (inner) => {
    if (nested) throw new TypeError('nested transactions cannot overlap: await the first one, or use the argument of its callback');
    nested = true;
    try {
      const name = `link_${++savepoints}`;
      await exec(`SAVEPOINT ${name}`);
      try {
        const value = await within(session, inner);
        await exec(`RELEASE ${name}`);
        return value;
      } catch (error) {
        await exec(`ROLLBACK TO ${name}; RELEASE ${name}`).catch(() => {}); // the commit then fails too
        throw error;
      }
    } finally {
      nested = false;
    }
  };
  try {
    const value = await run({ exec, transaction, query: async (sql, options) => single(await exec(sql, options)) });
    if (nested) throw new TypeError('a nested transaction was not awaited');
    return value;
  } finally {
    open = false;
  }
}

let savepoints = 0;

/**
 * @template T
 * @param {Client} client
 * @param {(tx: Transaction) => T | Promise<T>} run
 * @param {TransactionOptions} options
 * @returns {Promise<T>}
 */
export async function transact(client, run, options) {
  checkOptions('transaction', options, ['namespace', 'signal', 'isolation']);
  const { isolation, ...common } = options;
  if (isolation !== undefined && !['read committed', 'repeatable read', 'serializable'].includes(isolation)) {
    throw new TypeError(`unknown isolation level ${isolation}`);
  }
  const session = new SqlSession(client, common);
  try {
    await session.exec(isolation ? `BEGIN ISOLATION LEVEL ${isolation}` : 'BEGIN');
    const value = await within(session, run);
    await session.commit();
    return value;
  } finally {
    await session.close();
  }
}
