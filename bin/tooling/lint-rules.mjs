/** The project's own rules for the linter. */

const CHAINING_METHODS = new Set(['then', 'catch', 'finally']);

/** `typescript/no-floating-promises` accepts a chain that has a handler, although its callbacks may throw too. */
const noDroppedPromises = {
  /** @param {{ report(problem: object): void }} context */
  create: (context) => ({
    /** @param {any} node */
    CallExpression(node) {
      const { callee } = node;
      let { parent } = node;
      if (parent.type === 'ChainExpression') parent = parent.parent;
      const isDropped = parent.type === 'ExpressionStatement' || parent.operator === 'void';
      if (isDropped && node.arguments.length > 0 && CHAINING_METHODS.has(callee.property?.name))
        context.report({ node, message: 'Pass this promise to detach(), which names the boundary for its errors.' });
    },
  }),
};

export default { meta: { name: 'dcache' }, rules: { 'no-dropped-promises': noDroppedPromises } };
