// The nodes' overlay paths as values, and which nodes can share a row and a column of the matrix. Pure.

const { compare } = new Intl.Collator('en', { numeric: true });

// rows: as GET /v1/reachability has them. Each node gets its broken paths `to` and `from` other nodes, by their names.
export function nodesOf(rows) {
  const nodes = new Map(rows.map(({ node, reports }) => [node, { name: node, reports, to: new Map(), from: new Map() }]));
  for (const { node, brokenPaths } of rows) {
    for (const { node: other, encrypted, state } of brokenPaths.filter(path => nodes.has(path.node))) {
      const path = { ...nodes.get(node).to.get(other), [encrypted ? 'wireguard' : 'vxlan']: state };
      nodes.get(node).to.set(other, path);
      nodes.get(other).from.set(node, path);
    }
  }
  return [...nodes.values()].sort((one, other) => compare(one.name, other.name));
}

const isSame = (one, other) => one?.vxlan === other?.vxlan && one?.wireguard === other?.wireguard;

// Exchanging the two nodes would leave the matrix as it is. So one cell is true of every pair of nodes of two groups, or within one.
function areAlike(one, other) {
  const agree = (mine, theirs) => mine.size === theirs.size
    && [...mine].every(([name, path]) => isSame(path, theirs.get(name === other.name ? one.name : name)));
  return one.reports === other.reports && agree(one.to, other.to) && agree(one.from, other.from);
}

// The groups whose nodes have the most broken paths come first.
export function groupsOf(nodes) {
  const groups = [];
  for (const node of nodes) {
    const group = groups.find(([first]) => areAlike(first, node));
    if (group) group.push(node);
    else groups.push([node]);
  }
  const faults = ([{ to, from }]) => to.size + from.size;
  return groups.sort((one, other) => faults(other) - faults(one));
}
