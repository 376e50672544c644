// Elements from values. Strings only ever become text nodes, so what users have named stays text.

const SVG = new Set(['svg', 'polyline', 'path', 'text']);
const HANDLERS = ['onclick', 'oninput', 'onsubmit'];

export function h(tag, attributes = {}, ...children) {
  const element = SVG.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  for (const [name, value] of Object.entries(attributes)) {
    if (HANDLERS.includes(name)) element[name] = value;
    else if (value !== false && value != null) element.setAttribute(name, value === true ? '' : value);
  }
  element.append(...children.flat(Infinity).filter(child => child !== false && child != null));
  return element;
}

// Changes only what differs: focus, selections and a screen reader's place survive each update.
export function show(parent, ...children) {
  update(parent, h('div', {}, children));
}

function update(parent, wanted) {
  const [old, next] = [[...parent.childNodes], [...wanted.childNodes]];
  old.slice(next.length).forEach(node => node.remove());
  next.forEach((node, index) => {
    const there = old[index];
    if (!there) {
      parent.append(node);
    } else if (there.nodeName !== node.nodeName) {
      there.replaceWith(node);
    } else if (node.nodeType === Node.TEXT_NODE) {
      if (there.data !== node.data) there.data = node.data;
    } else {
      if (there.nodeName === 'DETAILS') node.open = there.open;
      for (const name of there.getAttributeNames()) if (!node.hasAttribute(name)) there.removeAttribute(name);
      for (const { name, value } of node.attributes) if (there.getAttribute(name) !== value) there.setAttribute(name, value);
      for (const name of HANDLERS) there[name] = node[name];
      update(there, node);
    }
  });
}

let isScheduled = false;

// Asks for the view to be drawn again; many calls in one frame draw it once.
export function changed() {
  if (isScheduled) return;
  isScheduled = true;
  requestAnimationFrame(() => {
    isScheduled = false;
    dispatchEvent(new Event('changed'));
  });
}
