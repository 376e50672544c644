// Requests to the page's server.

async function ask(path, words, signal) {
  const response = await fetch(path, { signal, ...words && { method: 'POST', body: JSON.stringify(words) } });
  if (response.ok) return response;
  const text = await response.text();
  throw new Error(text.startsWith('{') ? JSON.parse(text).message : text);
}

export const get = async (path, signal) => (await ask(path, null, signal)).json();

// Runs "overlaynet WORDS". A request that fails looks like a command that did.
export const run = words => ask('run', words).then(response => response.json())
  .catch(error => ({ code: 1, output: '', error: error.message }));

// A command's JSON, or { failure } if it printed none.
export async function report(words) {
  const { output, error } = await run(words);
  return output.startsWith('{') ? JSON.parse(output) : { failure: error };
}

export async function* lines(path, words) {
  const reader = (await ask(path, words)).body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = '', piece; !(piece = await reader.read()).done;) {
    const whole = (rest + piece.value).split('\n');
    rest = whole.pop();
    yield* whole.filter(Boolean);
  }
}
