// Run as `scripts/check.sh js`, which installs the packages that this file requires.
const js = require('@eslint/js');
const globals = require('globals');

module.exports = [
  js.configs.recommended,
  {
    files: ['cluster/console/web/**'],
    languageOptions: {globals: {...globals.browser, uPlot: 'readonly'}},
  },
  {
    files: ['scripts/**', 'integration/apps/testdata/**'],
    languageOptions: {sourceType: 'commonjs', globals: globals.node},
  },
];
