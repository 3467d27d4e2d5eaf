// tools/lint.py sets NODE_PATH to the directory that holds these modules.
const js = require('@eslint/js');
const globals = require('globals');

module.exports = [
  js.configs.recommended,
  { rules: { eqeqeq: 'error', 'no-var': 'error', 'prefer-const': 'error' } },
  { ignores: ['web/**'], languageOptions: { globals: globals.node } },
  { files: ['web/**', 'tests/web/**'], languageOptions: { globals: globals.browser } },
];
