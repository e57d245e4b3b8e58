// Requests to the node. The session token lives in sessionStorage, which is private to the origin and the tab.
const timeoutMs = 6000;
const writeRoutes = ['edit', 'editgroup', 'command', 'publish', 'purge'];

const unanswered = message => Object.assign(new Error(message), {unanswered: true});

export async function call(route, body = {}, signal) {
  let response, text;
  try {
    response = await fetch(`api/${route}`, {
      method: 'POST',
      body: JSON.stringify(body),
      keepalive: body.stop === true, // outlives a tab that is closing
      headers: {'Content-Type': 'application/json', 'Sextant-Session': sessionStorage.token ?? ''},
      signal: AbortSignal.any([AbortSignal.timeout(timeoutMs), signal].filter(Boolean)),
    });
    text = await response.text();
  } catch {
    signal?.throwIfAborted();
    throw unanswered('The node that serves this page is not responding. Other nodes with an http-port show the same cluster.' +
      (writeRoutes.includes(route) ? ' The command may have run.' : ''));
  }
  if (response.headers.get('Content-Type') !== 'application/json') throw unanswered(`HTTP ${response.status} ${response.statusText}`);
  const reply = JSON.parse(text);
  if (!response.ok) throw Object.assign(new Error(reply.error), {status: response.status});
  return reply;
}

export const sleep = ms => new Promise(resolve => setTimeout(resolve, ms));

// poll repeats work while the tab is visible. Rounds never overlap.
export async function poll(intervalMs, work, signal) {
  while (!signal?.aborted) {
    if (!document.hidden) await work().catch(reportError);
    await sleep(intervalMs());
  }
}

// latestOnly returns a source of signals, each of which aborts the one before.
export function latestOnly(signal) {
  let controller;
  return () => {
    controller?.abort();
    controller = new AbortController();
    return AbortSignal.any([signal, controller.signal]);
  };
}

// rowsOf flattens the results of several nodes, and labels each row with its node.
export const rowsOf = (results, pick) => results.flatMap(r => (r.data ? pick(r.data).map(row => ({...row, node: r.addr})) : []));
