// SPDX-License-Identifier: Apache-2.0
//
// Prints what may break programs when the package for Node.js in the first folder is replaced by
// that in the second. The third argument is the compiler's package. Asking it whether the types are
// assignable would not do, because that overlooks lost options and narrower parameters of methods.
import { readFileSync, readdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const [oldFolder, newFolder, compiler] = process.argv.slice(2);
const ts = createRequire(import.meta.url)(compiler);
const printer = ts.createPrinter({ removeComments: true });
const parse = (path) => ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest);

/** Each declaration and each member, without comments and in one layout. It follows `export *`. */
function declarations(path) {
  const file = parse(path);
  const print = (node) => printer.printNode(ts.EmitHint.Unspecified, node, file).replace(/\s+/g, ' ');
  return file.statements.filter((statement) => !ts.isImportDeclaration(statement)).flatMap((statement) => {
    if (ts.isExportDeclaration(statement) && !statement.exportClause) {
      return declarations(join(path, '..', statement.moduleSpecifier.text.replace(/js$/, 'd.ts')));
    }
    const owner = statement.name?.text;
    if (!statement.members) return [{ owner, text: print(statement) }];
    const head = [...statement.typeParameters ?? [], ...statement.heritageClauses ?? []].map(print);
    const kind = [...statement.modifiers?.map(print) ?? [], ts.SyntaxKind[statement.kind]].join(' ');
    return [{ owner, text: `its head ${kind} <${head}>` }, ...statement.members.map((member) => ({
      owner,
      name: member.name && print(member.name),
      text: print(member),
      needed: ts.isInterfaceDeclaration(statement) && !member.questionToken,
    }))];
  });
}

/** Each way to load the package, and the names that it then has. */
async function exported(folder, way, target) {
  if (typeof target !== 'string') {
    const found = []; // one at a time, because Node.js cannot require a module while it imports it
    for (const key in target) found.push(...await exported(folder, `${way} ${key}`, target[key]));
    return found;
  }
  if (target.endsWith('ts')) return [way];
  const module = await import(pathToFileURL(`${folder}/${target}`));
  return Object.keys(target.endsWith('.cjs') ? module.default : module).map((name) => `${way} ${name}`);
}

/** The members that the JavaScript gives to a class, or to the objects that a function makes. */
function membersIn(node, file, isClass) {
  const defines = ts.isClassElement(node) || !isClass && ts.isObjectLiteralElement(node);
  const assigns = node.operatorToken?.kind === ts.SyntaxKind.EqualsToken &&
    node.left.expression?.kind === ts.SyntaxKind.ThisKeyword;
  const name = defines ? node.name : assigns && node.left.name;
  const inner = node.getChildren(file).flatMap((child) => membersIn(child, file, isClass));
  return name ? [name.getText(file), ...inner] : inner;
}

// What implements an interface under another name.
const DECLARED_AS = { Sessions: 'SessionStore', throwaway: 'Throwaway' };

function implemented(folder) {
  const files = readdirSync(`${folder}/lib`).filter((name) => name.endsWith('.js'));
  return new Set(files.map((name) => parse(`${folder}/lib/${name}`)).flatMap((file) =>
    file.statements.filter(({ name }) => name).flatMap((statement) => {
      const owner = DECLARED_AS[statement.name.text] ?? statement.name.text;
      return membersIn(statement, file, ts.isClassDeclaration(statement)).map((name) => `${owner}.${name}`);
    })));
}

const [oldExports, newExports] = await Promise.all([oldFolder, newFolder].map((folder) => {
  const { name, exports } = JSON.parse(readFileSync(`${folder}/package.json`, 'utf8'));
  return exported(folder, name, exports);
}));
for (const each of oldExports) {
  if (!newExports.includes(each)) console.log(`the package has lost the export ${each}`);
}

const [oldCode, newCode] = [oldFolder, newFolder].map(implemented);
for (const name of ['index.d.ts', 'testing.d.ts']) {
  const [old, now] = [oldFolder, newFolder].map((folder) => declarations(`${folder}/${name}`));
  const lacks = (all, { owner, text }) => !all.some((each) => each.owner === owner && each.text === text);
  for (const each of old) {
    if (lacks(now, each)) console.log(`${each.owner} has lost or changed ${each.text}`);
    const member = `${each.owner}.${each.name}`;
    if (oldCode.has(member) && !newCode.has(member)) console.log(`the JavaScript has lost ${member}`);
  }
  for (const each of now) {
    if (each.needed && lacks(old, each) && old.some(({ owner }) => owner === each.owner)) {
      console.log(`${each.owner} makes those who implement it add ${each.text}`);
    }
  }
}
