// Prints what a module exports as JSON, with all types expanded by the TypeScript compiler. `typescript.py` reads it.
// The arguments are the module with the types, and the module with the code. They may be the same.

import { dirname } from "node:path";
import process from "node:process";
import { isIdentifier, isNewExpression, isParameterDeclaration, isStringLiteral } from "typescript/ast/is";
import { API, ModifierFlags, ModuleKind, ScriptTarget, SymbolFlags } from "typescript/sync";

/**
 * @import { Node } from "typescript/ast"
 * @import { Signature, Symbol as Declared, Type } from "typescript/sync"
 */

/**
 * One alternative of a type. A union has several.
 * @typedef {object} Alternative
 * @property {string} name `object` for all types that are compared by their structure
 * @property {Alternative[]} [element] of an array or a promise
 * @property {Record<string, Field>} [fields]
 * @property {Call[]} [calls]
 * @property {Call[]} [constructors]
 *
 * @typedef {{ type: Alternative[], optional: boolean, readonly?: boolean }} Field
 * @typedef {{ parameters: Field[], rest: boolean, result: Alternative[] }} Call
 */

const [typesFile, codeFile] = process.argv.slice(2);
const api = new API();
const program = api.createProgram([typesFile, codeFile], {
  strict: true,
  allowJs: true,
  target: ScriptTarget.ES2022,
  module: ModuleKind.NodeNext,
  types: [],
});
const { checker } = program.getProject();

/**
 * The exports of a module, by their paths.
 * @param {Declared} module
 * @returns {Record<string, object>}
 */
function exportsOf(module) {
  /** @type {Record<string, object>} */
  const found = {};
  for (const exported of checker.getExportsOfModule(module)) {
    const symbol = exported.flags & SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    if (symbol.flags & SymbolFlags.Module) {
      for (const [name, member] of Object.entries(exportsOf(symbol))) found[`${exported.name}.${name}`] = member;
      continue;
    }
    const value = symbol.flags & SymbolFlags.Value ? expand(checker.getTypeOfSymbol(symbol), []) : [];
    if (symbol.flags & SymbolFlags.Class) {
      const instance = checker.getDeclaredTypeOfSymbol(symbol);
      const bases = instance.getBaseTypes()?.map((base) => checker.typeToString(base));
      found[exported.name] = { value, type: [structure(instance, [])], bases };
    } else {
      const type = symbol.flags & SymbolFlags.Type ? expand(checker.getDeclaredTypeOfSymbol(symbol), []) : [];
      found[exported.name] = { value, type };
    }
  }
  return found;
}

/**
 * @param {Type} type
 * @param {Type[]} outer the types that contain this one
 * @returns {Alternative[]}
 */
function expand(type, outer) {
  if (type.isErrorType()) throw new Error("an exported type cannot be resolved");
  if (type.isUnionType()) return type.getTypes().flatMap((member) => expand(member, outer));
  if (outer.some(({ id }) => id === type.id)) return [{ name: "recursive" }];

  const symbol = type.getSymbol();
  if (symbol && type.isTypeReference() && ["Array", "ReadonlyArray", "Promise"].includes(symbol.name)) {
    return [{ name: symbol.name, element: expand(checker.getTypeArguments(type)[0], [...outer, type]) }];
  }
  // Instances of classes, and types such as `Date`, are known by their names.
  const isInstance = symbol && symbol.flags & SymbolFlags.Class && type.isTypeReference();
  const isBuiltIn = symbol && symbol.flags & SymbolFlags.Interface && isOfLibrary(symbol);
  if (isInstance || isBuiltIn) return [{ name: nameOf(type, symbol) }];
  const isObject = type.isIntersectionType() || (type.isObjectType() && !checker.isTupleType(type));
  return [isObject ? structure(type, outer) : { name: checker.typeToString(type) }];
}

/**
 * The name with its type arguments. `typeToString` would prefer an alias, which may change.
 * @param {Type} type
 * @param {Declared} symbol
 */
function nameOf(type, symbol) {
  const types = type.isTypeReference() ? checker.getTypeArguments(type) : [];
  const names = types.map((argument) => checker.typeToString(argument)).filter((name) => name !== "this");
  return names.length > 0 ? `${symbol.name}<${names.join(",")}>` : symbol.name;
}

/**
 * @param {Type} type
 * @param {Type[]} outer
 * @returns {Alternative}
 */
function structure(type, outer) {
  const inner = [...outer, type];
  /** @type {Record<string, Field>} */
  const fields = {};
  for (const property of checker.getPropertiesOfType(type)) {
    if (property.name.startsWith("#") || property.flags & SymbolFlags.Prototype) continue;
    if (isOfLibrary(property) || isHidden(property.valueDeclaration?.resolve())) continue;
    fields[property.name] = {
      type: expand(checker.getTypeOfSymbol(property), inner),
      optional: Boolean(property.flags & SymbolFlags.Optional),
      readonly: checker.isReadonlySymbol(property),
    };
  }
  for (const { keyType, valueType } of checker.getIndexInfosOfType(type)) {
    fields[`[${checker.typeToString(keyType)}]`] = { type: expand(valueType, inner), optional: true };
  }
  const constructors = type.getConstructSignatures().filter((signature) => !isHidden(signature.declaration?.resolve()));
  return {
    name: "object",
    fields,
    calls: type.getCallSignatures().map((signature) => call(signature, inner)),
    constructors: constructors.map((signature) => call(signature, inner)),
  };
}

/**
 * @param {Signature} signature
 * @param {Type[]} outer
 * @returns {Call}
 */
function call(signature, outer) {
  const parameters = signature.getParameters().map((parameter) => {
    const node = parameter.valueDeclaration?.resolve();
    const optional = node !== undefined && isParameterDeclaration(node) && checker.isOptionalParameter(node);
    return { type: expand(checker.getTypeOfSymbol(parameter), outer), optional };
  });
  return { parameters, rest: signature.hasRestParameter, result: expand(signature.getReturnType(), outer) };
}

/** @param {Declared} symbol */
function isOfLibrary(symbol) {
  return symbol.declarations.some(({ path }) => program.getSourceFileMetadataByPath(path)?.isDefaultLibrary);
}

/** @param {Node | undefined} node */
function isHidden(node) {
  return node !== undefined && "modifierFlags" in node && Boolean(Number(node.modifierFlags) & ModifierFlags.Private);
}

/**
 * The paths that exist at run time. `export type` does not create one.
 * @param {Declared} module
 * @returns {string[]}
 */
function valuesOf(module) {
  return checker.getExportsOfModule(module).flatMap((exported) => {
    const flags = checker.getSymbolFlags(exported, true);
    if (flags & SymbolFlags.ValueModule) {
      return valuesOf(checker.getAliasedSymbol(exported)).map((name) => `${exported.name}.${name}`);
    }
    return flags & SymbolFlags.Value ? [exported.name] : [];
  });
}

/**
 * The first argument of each `new SynodError(..)` below `node`.
 * @param {Node} node
 * @returns {string[]}
 */
function errorCodes(node) {
  /** @type {string[]} */
  const codes = [];
  if (isNewExpression(node) && isIdentifier(node.expression) && node.expression.text === "SynodError") {
    const code = node.arguments?.[0];
    if (code && isStringLiteral(code)) codes.push(code.text);
  }
  node.forEachChild((child) => {
    codes.push(...errorCodes(child));
  });
  return codes;
}

/** @param {string} file */
function moduleOf(file) {
  const module = checker.getSymbolOfSourceFile(file);
  if (!module) throw new Error(`${file} is not a module`);
  return module;
}

const ownFiles = program.getSourceFileNames().filter((file) => file.startsWith(`${dirname(codeFile)}/`));
const codes = ownFiles.flatMap((file) => program.getSourceFile(file) ?? []).flatMap(errorCodes);
console.log(JSON.stringify({ exports: exportsOf(moduleOf(typesFile)), values: valuesOf(moduleOf(codeFile)), codes }));
api.close();
