// The dialogs that inspect and change keys and their elements.
import {call} from './api.js';
import {fromBase64, fromEscaped, fromText, toBase64, toEscaped} from './bytes.js';
import {dialog, field, fill, h, notice, select} from './dom.js';
import {typeName} from './format.js';
import {model} from './model.js';
import {editor, viewer} from './viewer.js';

const maxValueBytes = 512 << 10; // maxElementBytes on the server

// A target is {db, key, type}, with the key in base64.
const edit = (target, action, fields) => call('edit', {...target, action, ...fields});

function encodeValue(data) {
  if (data.length > maxValueBytes) throw new Error('The console cannot write a value over 512 KiB.');
  return toBase64(data);
}

// nameInput returns an input for a name in escaped notation, and a function that reads it as base64.
export function nameInput(label, value = '') {
  const input = h('input', {ariaLabel: label, value, spellcheck: false, placeholder: 'Use \\xff for a byte and \\\\ for a backslash'});
  return [field(label, input), () => toBase64(fromEscaped(input.value))];
}

function ttlInput(ms) {
  const input = h('input', {type: 'number', ariaLabel: 'TTL', min: 0.001, max: 1e12, step: 'any', placeholder: 'No expiry', value: ms > 0 ? Math.ceil(ms / 1000) : ''});
  return [field('TTL in seconds', input), () => Math.ceil(1000 * input.value)];
}

// elementInputs returns the inputs for a new element of a type, and a function that reads them.
function elementInputs(type) {
  const {add_id: idLabel, add_value: valueLabel} = model.overview.editors[type];
  const [idField, id] = idLabel ? nameInput(idLabel) : [], [valueField, value] = valueLabel ? editor(valueLabel) : [];
  return [[idField, valueLabel && h('div.field', valueLabel, valueField)], () => ({id: id?.(), value: value && encodeValue(value())})];
}

export function createKey(db, done) {
  let read;
  const [nameField, name] = nameInput('Name'), [ttlField, ttl] = ttlInput(), inputs = h('div.stack');
  const type = select('Type of the new key', model.overview.types.filter(t => model.overview.editors[t]).map(t => [t, typeName(t)]), () => {
    const [fields, reader] = elementInputs(type.value);
    fill(inputs, fields);
    read = reader;
  });
  type.onchange();
  dialog(`New key in database ${db}`, [nameField, field('Type', type), inputs, ttlField], {label: 'Create', async run() {
    const target = {db, key: name(), type: type.value};
    await edit(target, 'create', {...read(), ttl: ttl()});
    done(target);
  }});
}

export function addElement(target, done) {
  const [fields, read] = elementInputs(target.type);
  dialog(`Add to the ${typeName(target.type)}`, fields, {label: 'Add', run: () => edit(target, 'add', read()).then(done)});
}

// appendItem adds to the end of the JSON array at path, which the user can change.
export function appendItem(target, path, done) {
  const [pathField, id] = nameInput('Path of the array', toEscaped(fromText(path))), [valueField, value] = editor('JSON');
  dialog('Append to an array', [pathField, h('div.field', 'JSON', valueField)],
    {label: 'Append', run: () => edit(target, 'append', {id: id(), value: encodeValue(value())}).then(done)});
}

export function changeTTL(target, page, done) {
  const [input, ttl] = ttlInput(page.ttl);
  dialog('Change the TTL', input, {label: 'Save', run: () => edit(target, 'expire', {ttl: ttl(), version: page.expiry}).then(done)});
}

export const deleteKey = (target, page, done) =>
  dialog('Delete this key?', [h('pre', page.name), h('p.muted', `The ${typeName(page.type)} in database ${target.db} cannot be restored.`)],
    {label: 'Delete', danger: true, run: () => edit(target, 'delete').then(done)});

// openElement loads an element in full, so that the editor never starts from an abbreviated cell. id is null for a string.
export async function openElement(target, id, done) {
  const address = {...target, id: id && toBase64(id)}, {writes, editors} = model.overview;
  const {value, fields, truncated, version} = await call('element', address), data = fromBase64(value);
  const title = h('code', id ? toEscaped(id) : toEscaped(fromBase64(target.key))), editable = writes && !truncated && editors[target.type].replacing;

  const replace = () => {
    const [input, read] = editor('Value', data);
    dialog(title, input, {label: 'Save', run: () => edit(address, 'replace', {value: encodeValue(read()), version}).then(done)});
  };
  const root = typeName(target.type) === 'JSON' && toEscaped(id) === '$';
  const remove = () => dialog(root ? 'Delete this key?' : 'Remove this element?',
    root ? [h('pre', toEscaped(fromBase64(target.key))), notice('warn', '$ is the whole document. Removing it deletes the key.')] : h('pre', title),
    {label: root ? 'Delete' : 'Remove', danger: true, run: () => edit(address, 'remove', {version}).then(() => done({keyDeleted: root}))});
  const content = !fields ? viewer(data) : fields.map((part, i) => (i % 2 ? viewer(fromBase64(part)) : h('b', h('code', toEscaped(fromBase64(part))))));
  if (!id && editable) return replace();
  return dialog(title, [truncated && notice('warn', 'Only the start of this value is shown. It is too large to edit in the console.'), content],
    writes && id && {label: 'Remove…', run: remove}, editable && {label: 'Edit', run: replace});
}
