// Where a hop's probe ended. The trace has this only as the sentence of ProbeVerdict.Summary, in a hop's message or evidence. Pure.

const PACKET = String.raw`^the (?:tunnel packet with the )?(?<packet>probe|reply) was `;
const PLACE = String.raw`(?:(?:container (?<container>\S+)|network \S+) on )?(?<node>[^\s\]]+)`;
const STOPPED = new RegExp(String.raw`${PACKET}.*? \[${PLACE}\](?=; |$)`, 's');
const MISSED = String.raw`, and (?<missedBy>\S+) did not see it arrive`;
const LAST_SEEN = new RegExp(`${PACKET}last seen (?:leaving|in) ${PLACE} at [^;]*?(?:${MISSED})?(?=; |$)`);

// { node, container, missedBy, mark, text }, or undefined if the hop does not say.
export function lossOf({ ok, message, evidence = '' }) {
  if (ok) return undefined;
  const find = pattern => pattern.exec(message) ?? pattern.exec(evidence);
  // A refusal is an answer: where it was last seen says nothing about the fault.
  const seen = !message.includes('refuses connections') && find(LAST_SEEN);
  const match = seen || find(STOPPED);
  if (!match) return undefined;
  const { packet, node, container, missedBy } = match.groups;
  const mark = `${packet === 'reply' ? 'reply' : 'packet'} ${seen && !missedBy ? 'last seen' : 'lost'} here`;
  return { node, container, missedBy, mark, text: match[0] };
}
