// Conversions between bytes and their text forms. A parser throws rather than guess, so an edit never alters other bytes.
const encoder = new TextEncoder(), decoder = new TextDecoder('utf-8', {fatal: true, ignoreBOM: true});
const named = {'\\': '\\\\', '\n': '\\n', '\r': '\\r', '\t': '\\t'}, unnamed = {'\\': 92, '"': 34, n: 10, r: 13, t: 9};
const invisible = /[\p{C}\p{Z}]/u;
const hex = byte => byte.toString(16).padStart(2, '0');

// A byte string has one character per byte, as atob returns it.
export const fromByteString = text => Uint8Array.from(text, c => c.charCodeAt(0));
export const fromBase64 = text => fromByteString(atob(text));
export const toBase64 = bytes => btoa(Array.from(bytes, b => String.fromCharCode(b)).join(''));
export const fromText = text => encoder.encode(text);

// toText returns null for invalid UTF-8.
export function toText(bytes) {
  try {
    return decoder.decode(bytes);
  } catch {
    return null;
  }
}

// toPlainText returns null unless a textarea shows and keeps every byte. A textarea turns CR into LF.
export function toPlainText(bytes) {
  const text = toText(bytes);
  return text === null || invisible.test(text.replace(/[ \n\t]/g, '')) ? null : text;
}

// toEscaped and fromEscaped use the notation of escape in the server's text.go.
export function toEscaped(bytes) {
  let out = '';
  for (let i = 0; i < bytes.length;) {
    const lead = bytes[i], size = lead < 0xc2 ? 1 : lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
    const complete = size > 1 && bytes.subarray(i + 1, i + size).every(b => b >> 6 === 2);
    const char = lead < 0x80 ? String.fromCharCode(lead) : complete ? toText(bytes.subarray(i, i + size)) : null;
    const printable = char !== null && (char === ' ' || !invisible.test(char));
    out += named[char] ?? (printable ? char : `\\x${hex(lead)}`);
    i += printable ? size : 1;
  }
  return out;
}

export const fromEscaped = text => Uint8Array.from(text.split(/(\\x[0-9a-fA-F]{2}|\\[^]?)/).flatMap((part, i) => {
  if (i % 2 === 0) return [...fromText(part)];
  const byte = part.length === 4 ? parseInt(part.slice(2), 16) : unnamed[part[1]];
  if (byte === undefined) throw new Error(`${part} is not an escape sequence. Use \\\\, \\n, \\r, \\t or \\x and two hex digits.`);
  return byte;
}));

const lines = bytes => Array.from({length: Math.ceil(bytes.length / 16)}, (_, i) => [...bytes.subarray(16 * i, 16 * i + 16)]);
export const toHex = bytes => lines(bytes).map(line => line.map(hex).join(' ')).join('\n');

export function fromHex(text) {
  const groups = text.split(/\s+/);
  if (groups.some(g => g.length % 2 || /[^0-9a-f]/i.test(g))) throw new Error('Each byte needs two hex digits.');
  return Uint8Array.from(groups.join('').match(/../g) ?? [], pair => parseInt(pair, 16));
}

export const hexDump = (bytes, offset) => lines(bytes).map((line, i) => [
  (offset + 16 * i).toString(16).padStart(8, '0'),
  line.map(hex).join(' ').padEnd(47),
  line.map(b => (b >= 32 && b < 127 ? String.fromCharCode(b) : '.')).join(''),
].join('  ')).join('\n');

const maxIndent = 24; // keeps the output linear in the input

// jsonTokens returns a document's tokens with indentation between them, or null if it is not JSON.
// It copies each token, because JSON.stringify would round large numbers and drop repeated names.
export function jsonTokens(text) {
  try {
    if (text === null) return null;
    JSON.parse(text);
  } catch {
    return null;
  }
  return indentedTokens(text);
}

// indentedTokens also accepts the decoder's extensions of JSON.
export function indentedTokens(text) {
  let depth = 0;
  const newline = () => `\n${'  '.repeat(Math.min(depth, maxIndent))}`;
  return text.match(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g).flatMap(token => {
    if (token === '{' || token === '[') depth++;
    if (token === '}' || token === ']') {
      depth--;
      return [newline(), token];
    }
    return token === ':' ? ': ' : ['{', '[', ','].includes(token) ? [token, newline()] : token;
  });
}

// showInvisible writes the invisible characters of a JSON token as \u escapes.
export const showInvisible = token => token.replace(/(?![ \n])[\p{C}\p{Z}]/gu, char =>
  char.split('').map(unit => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`).join(''));
