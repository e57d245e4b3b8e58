// The tree of key prefixes. It holds the names that the scan has returned so far, as byte strings.
import {fromByteString, fromText, toEscaped, toText} from './bytes.js';
import {fill, h} from './dom.js';
import * as fmt from './format.js';

const maxKeys = 200000, maxBytes = 32 << 20;
const rowsPerStep = 200;
const maxLabelBytes = 256;

const collator = new Intl.Collator('en', {numeric: true});
export const displayName = name => toEscaped(fromByteString(name.slice(0, maxLabelBytes))) + (name.length > maxLabelBytes ? '…' : '');

// patternOf matches the keys under a prefix. A byte that a text input cannot hold becomes a wildcard.
export function patternOf(prefix) {
  const quoted = prefix.replace(/[\\*?[\]]/g, '\\$&').replace(/[^ -~\x80-\xff]/g, '?');
  return `${toText(fromByteString(quoted)) ?? quoted.replace(/[\x80-\xff]/g, '?')}*`;
}

// segmentEnd returns the end of the segment that begins at start, or start if there is none. It has the rules of the server's prefixOf:
// Django's version (:1:) is not a segment of its own, and a key without another colon has a segment if an ID follows a name.
export function segmentEnd(key, start) {
  if (start) return key.indexOf(':', start) + 1 || start;
  const from = /^:\d+:/.exec(key)?.[0].length ?? 0, colon = key.indexOf(':', from);
  return colon >= 0 ? colon + 1 : from + (/^(\D+?[-_./])(?:[a-f]{8}|[a-zA-Z]*\d)/.exec(key.slice(from, maxLabelBytes))?.[1].length ?? 0);
}

// keyTree takes link, which renders {key, name}, and narrow, which starts a scan for a pattern.
export function keyTree(separatorText, link, narrow) {
  const separator = String.fromCharCode(...fromText(separatorText)), names = new Set(), expanded = new Set();
  let size = 0;

  function folder(prefix, start, keys) {
    const list = h('div'), details = h('details', {open: expanded.has(prefix)},
      h('summary', h('code', displayName(prefix.slice(start))), h('small.grow', fmt.plural(keys.length, 'key')),
        h('button.link', {title: 'Scan only this prefix', onclick: () => narrow(patternOf(prefix))}, 'Scan')), list);
    details.ontoggle = () => {
      expanded[details.open ? 'add' : 'delete'](prefix);
      fill(list, details.open && level(keys, prefix.length));
    };
    return h('li', details);
  }

  function folderEnd(key, start) {
    if (separator === ':') return segmentEnd(key, start);
    const at = key.indexOf(separator, start);
    return at < 0 ? start : at + separator.length;
  }

  // level groups keys by their next segment. Each level is built when the user opens it.
  function level(keys, start) {
    const folders = new Map(), leaves = [];
    for (const key of keys) {
      const end = folderEnd(key, start), prefix = key.slice(0, end);
      if (end === start) leaves.push(key);
      else if (folders.has(prefix)) folders.get(prefix).push(key);
      else folders.set(prefix, [key]);
    }
    const prefixes = [...folders.keys()].sort((a, b) => folders.get(b).length - folders.get(a).length || collator.compare(a, b));
    const entries = [...prefixes, ...leaves.sort(collator.compare)], list = h('ul.tree');
    const row = (name, i) => (i < prefixes.length ? folder(name, start, folders.get(name))
      : h('li.leaf', link({key: btoa(name), name: displayName(name.slice(start) || name)})));
    const append = from => {
      const to = from + rowsPerStep, more = h('li.leaf', h('button.link', {onclick() {
        more.remove();
        append(to);
      }}, `${fmt.count(entries.length - to)} more…`));
      list.append(...entries.slice(from, to).map((name, i) => row(name, from + i)), ...(to < entries.length ? [more] : []));
    };
    append(0);
    return list;
  }

  return {
    add(key) {
      const name = atob(key);
      names.add(name);
      size += name.length;
    },
    remove: key => names.delete(atob(key)),
    count: () => names.size,
    full: () => names.size >= maxKeys || size >= maxBytes,
    render: () => h('div.scroll', level(names, 0)),
  };
}
