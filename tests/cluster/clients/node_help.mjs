// SPDX-License-Identifier: Apache-2.0
//
// node_help.mjs COMPILER FILE...: prints each declaration, member and overload that has no TSDoc comment.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';

const [compiler, ...paths] = process.argv.slice(2);
const ts = createRequire(import.meta.url)(compiler);

/** A member of a type without a name may instead be named in the nearest comment around it. */
function check(node, owner, around) {
  if (node.parent && !ts.isImportDeclaration(node) && !ts.isExportDeclaration(node) &&
      (ts.isStatement(node) || ts.isClassElement(node) || ts.isTypeElement(node))) {
    const name = node.name?.getText() ?? ts.SyntaxKind[node.kind];
    const help = node.jsDoc?.at(-1);
    owner = [...owner, name];
    if (help?.comment) around = help.getText();
    else if (!ts.isTypeLiteralNode(node.parent) || !around.includes(`\`${name}\``)) console.log(owner.join('.'));
  }
  node.forEachChild((child) => check(child, owner, around));
}

for (const path of paths) {
  check(ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true), [], '');
}
