// SPDX-License-Identifier: Apache-2.0
//
// Prints what may break programs when the TypeScript declarations in the first folder are replaced by
// those in the second. The third argument is the compiler's package. Asking it whether the types are
// assignable would not do, because that overlooks lost options and narrower parameters of methods.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

const [oldFolder, newFolder, compiler] = process.argv.slice(2);
const ts = createRequire(import.meta.url)(compiler);
const printer = ts.createPrinter({ removeComments: true });

/** Each declaration and each member, without comments and in one layout. */
function declarations(path) {
  const file = ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest);
  const print = (node) => printer.printNode(ts.EmitHint.Unspecified, node, file).replace(/\s+/g, ' ');
  return file.statements.filter((statement) => !ts.isImportDeclaration(statement)).flatMap((statement) => {
    const owner = statement.name?.text;
    if (!statement.members) return [{ owner, text: print(statement) }];
    const head = [...statement.typeParameters ?? [], ...statement.heritageClauses ?? []].map(print);
    return [{ owner, text: `its head <${head}>` }, ...statement.members.map((member) => ({
      owner,
      text: print(member),
      needed: ts.isInterfaceDeclaration(statement) && !member.questionToken,
    }))];
  });
}

for (const name of ['index.d.ts', 'testing.d.ts']) {
  const [old, now] = [oldFolder, newFolder].map((folder) => declarations(`${folder}/${name}`));
  const lacks = (all, { owner, text }) => !all.some((each) => each.owner === owner && each.text === text);
  for (const each of old) {
    if (lacks(now, each)) console.log(`${each.owner} has lost or changed ${each.text}`);
  }
  for (const each of now) {
    if (each.needed && lacks(old, each) && old.some(({ owner }) => owner === each.owner)) {
      console.log(`${each.owner} makes those who implement it add ${each.text}`);
    }
  }
}
