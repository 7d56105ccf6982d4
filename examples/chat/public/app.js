import { Client } from 'kalam-link';

const client = new Client(location.origin, { storage: localStorage, integers: 'number' });
const inbox = client.live('SELECT room, unread FROM inbox ORDER BY room LIMIT 100');
const profile = client.live('SELECT name FROM profiles');
let timeline = client.live(null);
let typing = client.live(null);
let room = '';
let lastKeystroke = 0;
/** @type {(() => void)[]} */
let stops = [];

const $ = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const element = (/** @type {string} */ tag, /** @type {object} */ properties) => Object.assign(document.createElement(tag), properties);
const report = (/** @type {Error} */ error) => ($('error').textContent = error.message);

/** Subscribes to a room, or to none. @param {string} name */
function open(name) {
  stops.forEach((stop) => stop());
  room = name;
  const params = [room];
  timeline = client.live('SELECT * FROM timeline WHERE room = $1 ORDER BY number DESC', { params, pageSize: 30, reverse: true });
  typing = client.live('SELECT name FROM typing WHERE room = $1 AND author <> current_user_id()', { params });
  stops = client.auth.user ? [timeline.subscribe(markRead), ...[inbox, profile, timeline, typing].map((live) => live.subscribe(render))] : [];
  render();
}

function render() {
  const { rows, hasMore, status, error } = timeline.snapshot;
  $('account').hidden = Boolean(client.auth.user);
  $('chat').hidden = !client.auth.user;
  $('room').hidden = !room;
  $('older').hidden = !hasMore;
  $('status').textContent = error ? status : '';
  $('typing').textContent = typing.snapshot.rows.map((row) => `${row.name} is typing…`).join(' ');
  $('messages').replaceChildren(...rows.map((row) => element('p', { textContent: `${row.name}: ${row.body}`, className: row.number ? '' : 'pending' })));
  $('rooms').replaceChildren(...inbox.snapshot.rows.map((row) => element('button', {
    textContent: row.unread ? `${row.room} (${row.unread})` : row.room,
    ariaCurrent: String(row.room === room),
    onclick: () => open(String(row.room)),
  })));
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
  invite: ({ member }) => client.table('members').insert({ room, member: member.trim().toLowerCase() }),
  older: () => timeline.loadMore(),
  async create({ name }) {
    await client.exec('BEGIN; INSERT INTO rooms (name) VALUES ($1); INSERT INTO members (room) VALUES ($1); COMMIT', { params: [name] });
    open(name);
  },
  send({ body }) {
    const name = profile.snapshot.rows[0]?.name ?? client.auth.user;
    return timeline.optimistic((rows) => [...rows, { name, body }], client.table('messages').insert({ room, body }));
  },
};

document.onsubmit = (event) => {
  event.preventDefault();
  const form = /** @type {HTMLFormElement} */ (event.target);
  const fields = /** @type {Record<string, string>} */ (Object.fromEntries(new FormData(form, event.submitter)));
  $('error').textContent = '';
  form.reset();
  actions[form.id](fields).catch((error) => {
    for (const input of form.querySelectorAll('input')) input.value ||= fields[input.name];
    report(error);
  });
};

$('send').oninput = () => {
  if (Date.now() - lastKeystroke < 2000) return;
  lastKeystroke = Date.now();
  client.table('keystrokes').upsert({ room }).catch(report);
};

document.onvisibilitychange = markRead;
client.auth.subscribe(() => open(''));
