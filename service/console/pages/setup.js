const form = document.querySelector('form');
const output = document.querySelector('output');
const token = () => new URLSearchParams(location.hash.slice(1)).get('setup');

function show() {
  form.hidden = !token();
  output.textContent = token() ? '' : 'To set the first password, open the link that the server printed at startup.';
}
addEventListener('hashchange', show);
show();

form.onsubmit = async (event) => {
  event.preventDefault();
  try {
    const body = JSON.stringify({ token: token(), password: form.password.value });
    const { error } = await (await fetch('../v1/auth/setup', { method: 'POST', body })).json();
    output.textContent = error ? error.message : 'The password is set. You can now sign in as root.';
    form.hidden = !error;
    if (!error) history.replaceState(null, '', location.pathname);
  } catch {
    output.textContent = 'The server is not responding.';
  }
};
