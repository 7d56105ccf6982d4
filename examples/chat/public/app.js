import { Client } from 'kalam-link';

const client = new Client(location.origin, { storage: localStorage, integers: 'number' });
const inbox = client.live(`SELECT room, name, (SELECT max(number) FROM messages WHERE room = m.room) - seen AS unread,
  (SELECT string_agg(member, ', ' ORDER BY member) FROM members WHERE room = m.room AND member <> id) AS members,
  (SELECT string_agg(author || ' is typing…', ' ' ORDER BY author) FROM typing WHERE room = m.room AND author <> id) AS typing
  FROM members m JOIN profiles ON id = member WHERE member = current_user_id() ORDER BY room`);
let timeline = client.live(null);
let room = '';
let lastKeystroke = 0;
let stops = /** @type {(() => void)[]} */ ([]);

const $ = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const element = (/** @type {string} */ tag, /** @type {object} */ properties) => Object.assign(document.createElement(tag), properties);
const report = (/** @type {Error} */ error) => ($('error').textContent = error.message);

/** Subscribes to a room, or to none. @param {string} name */
function open(name) {
  stops.forEach((stop) => stop());
  room = name;
  timeline = client.live(!room ? null : `SELECT number, author, name, body FROM messages LEFT JOIN profiles ON id = author
    WHERE room = $1 ORDER BY number DESC`, { params: [room], pageSize: 30, reverse: true });
  stops = [render, markRead].map(timeline.subscribe);
}

function render() {
  const { rows, hasMore, status, error } = timeline.snapshot;
  $('account').hidden = Boolean(client.auth.user);
  $('chat').hidden = !client.auth.user;
  $('room').hidden = !room;
  $('older').hidden = !hasMore;
  $('status').textContent = error ? status : '';
  $('user').textContent = client.auth.user;
  for (const id of ['members', 'typing']) $(id).textContent = String(inbox.snapshot.rows.find((row) => row.room === room)?.[id] ?? '');
  $('messages').replaceChildren(...rows.map(({ author, name, body, number }) =>
    element('p', { textContent: `${author}${name ? ` (${name})` : ''}: ${body}`, className: number ? '' : 'pending' })));
  const buttons = $('rooms').children; // are reused, so that they keep the focus
  [...buttons].slice(inbox.snapshot.rows.length).forEach((button) => button.remove());
  inbox.snapshot.rows.forEach((row, i) => Object.assign(buttons[i] ?? $('rooms').appendChild(element('button', {})), {
    textContent: row.unread ? `${row.room} (${row.unread})` : row.room,
    ariaCurrent: String(row.room === room),
    onclick: () => row.room === room || open(String(row.room)),
  }));
}

function markRead() {
  const number = timeline.snapshot.rows.at(-1)?.number;
  if (!number || document.hidden) return;
  client.exec('UPDATE members SET seen = $2 WHERE member = current_user_id() AND room = $1 AND seen < $2', { params: [room, number] }).catch(report);
}

/** @type {Record<string, (fields: Record<string, string>) => Promise<unknown>>} by the ID of the form */
const actions = {
  account: ({ user, password, isNew }) => (isNew ? client.auth.signUp(user, password) : client.auth.signIn(user, password)),
  leave: () => client.auth.signOut(),
  rename: ({ name }) => client.table('profiles').upsert({ name }),
  async invite({ member, remove }) {
    const sql = remove ? 'DELETE FROM members WHERE room = $1 AND member = $2 AND member <> current_user_id()'
      : 'INSERT INTO members (room, member) SELECT $1, id FROM profiles WHERE id = $2';
    const [{ rowCount }] = await client.exec(sql, { params: [room, member.trim().toLowerCase()] });
    if (!rowCount) throw new Error(remove ? `You cannot remove ${member}.` : `${member} has not signed up.`);
  },
  older: () => timeline.loadMore(),
  async create({ name }) {
    await client.exec('BEGIN; INSERT INTO rooms (name) VALUES ($1); INSERT INTO members (room) VALUES ($1); COMMIT', { params: [name] });
    open(name);
  },
  send({ body }) {
    const message = { room, body, author: client.auth.user, name: inbox.snapshot.rows[0]?.name };
    return timeline.optimistic((rows) => [...rows, message], client.table('messages').insert({ room, body })).catch((error) => {
      if (client.auth.user === message.author) $('unsent').append(element('p', { textContent: `Not confirmed in ${message.room}: ${body} (${error.message})` }));
    });
  },
};

document.onsubmit = (event) => {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.target);
  const fields = /** @type {Record<string, string>} */ (Object.fromEntries(new FormData(form, event.submitter)));
  $('error').textContent = '';
  form.reset();
  actions[form.id](fields).catch(report);
};

$('send').oninput = () => {
  if (Date.now() - lastKeystroke < 2000) return;
  lastKeystroke = Date.now();
  client.table('keystrokes').upsert({ room }).catch(console.warn);
};

document.onvisibilitychange = markRead;
inbox.subscribe(render);
client.auth.subscribe(() => {
  for (const form of document.forms) form.reset();
  $('unsent').textContent = $('error').textContent = '';
  if (client.auth.user) client.exec('INSERT INTO profiles (name) VALUES (NULL) ON CONFLICT DO NOTHING').catch(report);
  open('');
});
