// The changes that the user may make before naming a key. Those to an open key come with its value.
import {call} from './api.js';
import {model} from './model.js';

// rightsIn resolves to {create, purge, publish}. If the request fails, the page offers all of them and leaves the check to the nodes.
export const rightsIn = async db =>
  (model.overview.writes ? call('rights', {db}).catch(() => ({create: true, purge: true, publish: true})) : {});

// offer returns a control, which stays hidden unless the user has the right to an action.
export function offer(action, control) {
  control.hidden = true;
  rightsIn(0).then(may => { control.hidden = !may[action]; });
  return control;
}
