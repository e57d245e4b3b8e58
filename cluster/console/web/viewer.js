// The text, JSON, hex and decoded views of a value, and its editor.
import {call} from './api.js';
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

function decodedView({formats, data, truncated, as_cbor: asCBOR}) {
  if (!formats.length) return notice('plain', 'This value is not in gzip, zlib, zstd, LZ4, Snappy, MessagePack or CBOR.');
  const plain = bytes.fromBase64(data), text = bytes.toText(plain);
  const tokens = !truncated && /^\s*[{[]/.test(text) && (formats.at(-1) === 'MessagePack' ? bytes.indentedTokens(text) : bytes.jsonTokens(text));
  return h('div.stack.viewer.decoded', h('small', `Decoded from ${formats.join(', then ')}.`, truncated && ' This is the first 1 MiB.'),
    asCBOR && notice('plain', 'The value is also valid CBOR, which reads as ', h('code', asCBOR)),
    tokens ? jsonView(tokens) : h('pre', bytes.toPlainText(plain) ?? bytes.toEscaped(plain)));
}

// viewer shows data, which starts at offset in its value. state.view keeps the user's choice across pages.
// loadAll is set if data is only a part, and returns the whole value for the views that need it.
export function viewer(data, {offset = 0, state = {}, loadAll} = {}) {
  const body = h('div'), text = bytes.toText(data);
  let decoded;
  const decode = async () => decoded ??= await call('decode', {value: bytes.toBase64(loadAll ? await loadAll() : data)});
  const views = {
    Text: () => h('pre', bytes.toPlainText(data) ?? bytes.toEscaped(data)),
    async JSON() {
      const tokens = bytes.jsonTokens(loadAll ? bytes.toText(await loadAll()) : text);
      return tokens ? jsonView(tokens) : notice('plain', 'This value is not valid JSON.');
    },
    Hex: () => [h('pre.hex', bytes.hexDump(data.subarray(0, maxDumpBytes), offset)),
      data.length > maxDumpBytes && h('small', 'The hex view shows the first 64 KiB.')],
    Decoded: async () => decodedView(await decode()),
  };
  let current;
  const show = name => attempt(body, async () => {
    current = name;
    const content = await views[name]();
    if (current === name) fill(body, content);
  });
  const first = state.view ?? (text === null ? 'Hex' : !loadAll && /^\s*[{[]/.test(text) && bytes.jsonTokens(text) ? 'JSON' : 'Text');
  show(first);
  const bar = tabs(Object.keys(views), first, name => show(state.view = name));
  if (!state.view && bytes.toPlainText(data) === null) { // the Decoded view shows a failure when the user opens it
    decode().then(({formats}) => formats.length && !state.view && bar.lastChild.click(), () => {});
  }
  return h('div.stack.viewer', bar, body);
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
