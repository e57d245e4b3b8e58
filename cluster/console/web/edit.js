// The dialogs that inspect and change keys and their elements.
import {call} from './api.js';
import {fromBase64, fromEscaped, fromText, toBase64, toEscaped} from './bytes.js';
import {dialog, field, fill, h, notice, select} from './dom.js';
import {exactTTL, typeName} from './format.js';
import {model} from './model.js';
import {editor, viewer} from './viewer.js';

const maxValueBytes = 512 << 10; // maxElementBytes on the server
const maxLabelBytes = 300;

// A target is {db, key, type}, with the key in base64. An element that is addressed by an index also has the anchor from its page.
const edit = (target, action, fields) => call('edit', {...target, action, ...fields});

const shorten = data => toEscaped(data.subarray(0, maxLabelBytes)) + (data.length > maxLabelBytes ? '…' : '');

export const keyLabel = ({db, key}) => [h('code', shorten(fromBase64(key)) || h('i', '(empty name)')), ` in database ${db}`];

// keyDialog is a dialog that names the key on which it acts.
export const keyDialog = (target, title, body, ...actions) => dialog(title, [h('p', 'Key ', keyLabel(target)), body], ...actions);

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
  keyDialog(target, `Add to the ${typeName(target.type)}`, fields, {label: 'Add', run: () => edit(target, 'add', read()).then(done)});
}

// appendItem adds to the end of the JSON array at path, which the user can change.
export function appendItem(target, path, done) {
  const [pathField, id] = nameInput('Path of the array', toEscaped(fromText(path))), [valueField, value] = editor('JSON');
  keyDialog(target, 'Append to an array', [pathField, h('div.field', 'JSON', valueField)],
    {label: 'Append', run: () => edit(target, 'append', {id: id(), value: encodeValue(value())}).then(done)});
}

// changeTTL reads the TTL again, because the panel's has aged. For the same reason, it does not write back an unchanged value.
export async function changeTTL(target, done) {
  const page = await call('value', {db: target.db, key: target.key, skip_large: true}).catch(e => {
    if (e.status !== 404) throw e;
  });
  if (!page) return done();
  const [input, ttl] = ttlInput(page.ttl), initial = ttl();
  const hint = page.ttl >= 0 && h('small', `Now ${exactTTL(page.ttl)}. An unchanged value keeps that time, and an empty one removes the expiry.`);
  return keyDialog(target, 'Change the TTL', [input, hint], {label: 'Save', async run() {
    if (ttl() !== initial) await edit(target, 'expire', {ttl: ttl(), version: page.expiry});
    done();
  }});
}

export const deleteKey = (target, done) => keyDialog(target, 'Delete this key?', h('p.muted', `The ${typeName(target.type)} cannot be restored.`),
  {label: 'Delete', danger: true, run: () => edit(target, 'delete').then(done)});

// openElement loads an element in full, so that the editor never starts from an abbreviated cell. id is null for a string.
export async function openElement(target, id, may, done) {
  const address = {...target, id: id && toBase64(id)};
  const {value, fields, truncated, version} = await call('element', address), data = fromBase64(value);
  const title = id ? [target.type === 'list' && 'Index ', h('code', toEscaped(id))] : 'Edit the string', editable = may.replace && !truncated;

  const replace = () => {
    const [input, read] = editor('Value', data);
    keyDialog(target, title, input, {label: 'Save', run: () => edit(address, 'replace', {value: encodeValue(read()), version}).then(done)});
  };
  const root = typeName(target.type) === 'JSON' && toEscaped(id) === '$', hasValue = !fields && target.type !== 'set';
  const remove = () => keyDialog(target, root ? 'Delete this key?' : 'Remove this element?',
    root ? notice('warn', '$ is the whole document. Removing it deletes the key.') : h('pre', title, hasValue && `: ${shorten(data)}`),
    {label: root ? 'Delete' : 'Remove', danger: true, run: () => edit(address, 'remove', {version}).then(done)});
  const content = !fields ? viewer(data) : fields.map((part, i) => (i % 2 ? viewer(fromBase64(part)) : h('b', h('code', toEscaped(fromBase64(part))))));
  if (!id && editable) return replace();
  return keyDialog(target, title, [truncated && notice('warn', 'Only the start of this value is shown. It is too large to edit in the console.'), content],
    may.remove && id && {label: 'Remove…', run: remove}, editable && {label: 'Edit', run: replace});
}
