// Templates are built from DOM calls, not from strings, for the content security policy.
export default { compilerOptions: { fragments: "tree", runes: true } };
