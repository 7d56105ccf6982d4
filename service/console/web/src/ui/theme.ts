import { store } from './store';

const prefersDark = matchMedia('(prefers-color-scheme: dark)');
const preferred = (): string => (prefersDark.matches ? 'dark' : 'light');
const [useTheme, publish] = store('');

function apply(): void {
  const theme = localStorage.getItem('kalam.theme') ?? preferred();
  document.documentElement.style.colorScheme = theme;
  publish(theme);
}

/** Selects a theme. After the system's theme is selected, the console follows the system again. */
export function setTheme(theme: string): void {
  if (theme === preferred()) localStorage.removeItem('kalam.theme');
  else localStorage.setItem('kalam.theme', theme);
  apply();
}

prefersDark.addEventListener('change', apply);
apply();

export { useTheme };
