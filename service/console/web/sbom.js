// Adds the libraries of the built console to a CycloneDX file: node sbom.js FILE
import { readFileSync, writeFileSync } from 'node:fs';

const file = process.argv[2];
if (!file) throw new Error('usage: node sbom.js FILE');
const bom = JSON.parse(readFileSync(file, 'utf8'));
const libraries = JSON.parse(readFileSync(new URL('../dist/libraries.json', import.meta.url), 'utf8'));
const server = bom.metadata.component['bom-ref'];
const { dependsOn } = bom.dependencies.find(({ ref }) => ref === server);
for (const { name, version, license } of libraries) {
  const purl = `pkg:npm/${name.replace('@', '%40')}@${version}`;
  if (dependsOn.includes(purl)) continue; // installed in two directories
  const licenses = license ? [{ expression: license }] : [];
  bom.components.push({ 'bom-ref': purl, type: 'library', name, version, scope: 'required', licenses, purl });
  dependsOn.push(purl);
}
writeFileSync(file, `${JSON.stringify(bom, null, 2)}\n`);
