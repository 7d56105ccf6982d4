// Builds the console into ../dist, from where the Go package embeds it.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { relative } from 'node:path';
import { build } from 'esbuild';

const dist = '../dist';
for (const name of ['index.html', 'assets']) rmSync(`${dist}/${name}`, { recursive: true, force: true });

const { metafile } = await build({
  entryPoints: ['src/main.tsx', 'src/styles/style.css', 'src/logo.svg'],
  outdir: `${dist}/assets`,
  entryNames: '[name]-[hash]',
  loader: { '.woff2': 'file', '.svg': 'copy' },
  bundle: true,
  splitting: true,
  minify: true,
  format: 'esm',
  target: ['chrome123', 'firefox120', 'safari17.5'],
  legalComments: 'none',
  metafile: true,
});

const packages = new Set(
  Object.keys(metafile.inputs).flatMap((path) => path.match(/.*node_modules\/(?:@[^/]+\/)?[^/]+/) ?? []),
);
packages.add('node_modules/@dagrejs/graphlib'); // dagre's published file contains a copy
const libraries = [...packages].sort().map((dir) => {
  const { name, version, license } = JSON.parse(readFileSync(`${dir}/package.json`, 'utf8'));
  const file = readdirSync(dir).find((entry) => /^licen[cs]e/i.test(entry));
  if (!file) throw new Error(`${name} has no licence file`);
  return { name, version, license, text: readFileSync(`${dir}/${file}`, 'utf8').trim() };
});
// The release script adds these to the SBOM.
writeFileSync(`${dist}/libraries.json`, JSON.stringify(libraries, ['name', 'version', 'license']));
const notices = libraries.map(({ name, version, text }) => `${name} ${version}\n\n${text}\n`);
writeFileSync(`${dist}/licenses.txt`, notices.join(`\n${'-'.repeat(80)}\n\n`));

// index.html is written last, because make treats it as the result of the build.
let page = readFileSync('index.html', 'utf8');
for (const [path, { entryPoint, inputs }] of Object.entries(metafile.outputs)) {
  page = page.replace(`"${entryPoint ?? Object.keys(inputs)[0]}"`, `"${relative(dist, path)}"`);
}
writeFileSync(`${dist}/index.html`, page);
