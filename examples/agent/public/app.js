import { Client } from 'kalam-link';

const client = new Client();
const $ = (/** @type {string} */ id) => /** @type {HTMLElement} */ (document.getElementById(id));
const report = (/** @type {Error} */ error) => ($('error').textContent = error.message);

/**
 * Appends the tokens of an answer to a paragraph: the stored ones, and then each new one. It reads
 * events instead of live rows, so the work for a token does not depend on the length of the answer.
 * @param {bigint} id
 * @param {HTMLElement} paragraph
 */
async function stream(id, paragraph) {
  const tokens = new Map(); // the stored tokens can arrive in any order
  let next = 1n;
  for await (const event of client.subscribe('SELECT version, text FROM tokens WHERE stream = $1', { params: [id] })) {
    if (event.type === 'row' || event.type === 'insert') tokens.set(event.row.version, event.row.text);
    while (tokens.get(next)) paragraph.append(tokens.get(next++));
    if (tokens.has(next)) return; // an empty token ends the answer
  }
}

/** @type {import('kalam-link').LiveRows<{ id: bigint, text: string }>} */
const questions = client.live('SELECT * FROM questions ORDER BY id DESC LIMIT 10', { reverse: true });
questions.subscribe(({ rows, error }) => {
  $('error').textContent = error?.message ?? '';
  for (const { id, text } of rows) {
    if (!$(`answer-${id}`)) {
      const paragraph = Object.assign(document.createElement('p'), { id: `answer-${id}`, ariaBusy: 'true' });
      $('answers').prepend(Object.assign(document.createElement('h2'), { textContent: text }), paragraph);
      stream(id, paragraph).then(() => (paragraph.ariaBusy = 'false'), report);
    }
  }
});

const form = document.forms[0];
form.addEventListener('submit', (event) => {
  event.preventDefault();
  const text = form.question.value;
  form.reset();
  client.table('questions').insert({ text }).catch((error) => alert(`${error.message}\n\n${text}`));
});
