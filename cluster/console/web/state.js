// What the pages remember during a login, across navigation and reloads. It is kept in sessionStorage, which is private to the tab,
// because key names in the URL would enter the browser's history.
import {watch} from './model.js';

function stored() {
  const {token, pages} = JSON.parse(sessionStorage.state ?? '{}');
  return token && token === sessionStorage.token ? pages : {};
}

export const recall = page => stored()[page] ?? {};

// remember merges fields into the state of a page.
export function remember(page, fields) {
  sessionStorage.state = JSON.stringify({token: sessionStorage.token, pages: {...stored(), [page]: {...recall(page), ...fields}}});
}

watch(() => {
  if (!sessionStorage.token) delete sessionStorage.state;
});
