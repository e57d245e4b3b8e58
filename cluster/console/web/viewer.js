// The text, JSON and hex views of a value, and its editor.
import * as bytes from './bytes.js';
import {attempt, fill, h, notice, tabs} from './dom.js';

const maxColouredTokens = 20000;
const maxDumpBytes = 64 << 10;

function jsonView(tokens) {
  const shown = tokens.map(bytes.showInvisible);
  if (shown.length > maxColouredTokens) return h('pre', shown.join(''));
  return h('pre.json', shown.map((token, i) =>
    (shown[i + 1] === ': ' ? h('span.name', token) : token[0] === '"' ? h('span.string', token) : token)));
}

// viewer shows data, which starts at offset in its value. state.view keeps the user's choice across pages.
// loadAll is set if data is only a part, and returns the whole value for the JSON view.
export function viewer(data, {offset = 0, state = {}, loadAll} = {}) {
  const body = h('div'), text = bytes.toText(data);
  const views = {
    Text: () => h('pre', bytes.toPlainText(data) ?? bytes.toEscaped(data)),
    async JSON() {
      const tokens = bytes.jsonTokens(loadAll ? bytes.toText(await loadAll()) : text);
      return tokens ? jsonView(tokens) : notice('plain', 'This value is not valid JSON.');
    },
    Hex: () => [h('pre.hex', bytes.hexDump(data.subarray(0, maxDumpBytes), offset)),
      data.length > maxDumpBytes && h('small', 'The hex view shows the first 64 KiB.')],
  };
  let current;
  const show = name => attempt(body, async () => {
    current = name;
    const content = await views[name]();
    if (current === name) fill(body, content);
  });
  const first = state.view ?? (text === null ? 'Hex' : !loadAll && /^\s*[{[]/.test(text) && bytes.jsonTokens(text) ? 'JSON' : 'Text');
  show(first);
  return h('div.stack.viewer', tabs(Object.keys(views), first, name => show(state.view = name)), body);
}

const notations = {
  Text: {write: bytes.toPlainText, read: bytes.fromText},
  Escaped: {write: bytes.toEscaped, read: bytes.fromEscaped},
  Hex: {write: bytes.toHex, read: bytes.fromHex},
};

// editor returns an input for bytes, and a function that reads them.
export function editor(ariaLabel, data = new Uint8Array()) {
  let notation = bytes.toPlainText(data) !== null ? 'Text' : bytes.toText(data) !== null ? 'Escaped' : 'Hex';
  const area = h('textarea', {ariaLabel, autofocus: data.length > 0, spellcheck: false, rows: data.length > 60 ? 12 : 3, value: notations[notation].write(data)});
  const message = h('div', {role: 'alert'}), bar = h('div.row.spread'), read = () => notations[notation].read(area.value);
  const change = work => () => attempt(message, () => {
    fill(message);
    try {
      work();
    } finally {
      drawBar();
    }
  });
  const switchTo = name => change(() => {
    const text = notations[name].write(read());
    if (text === null) throw new Error('This value has bytes that plain text cannot hold. Use Escaped or Hex.');
    [notation, area.value] = [name, text];
  })();
  const format = change(() => {
    const tokens = bytes.jsonTokens(area.value);
    if (!tokens) throw new Error('This value is not valid JSON.');
    area.value = tokens.join('');
  });
  const drawBar = () => fill(bar, tabs(Object.keys(notations), notation, switchTo),
    notation === 'Text' && h('button', {type: 'button', onclick: format}, 'Format JSON'));
  drawBar();
  return [h('div.stack.viewer', bar, area, message), read];
}
