// The status page. Anybody may choose a name, so all text from the daemon goes through textContent, never through HTML.
'use strict';

const REFRESH_MS = 2000;
const TIMEOUT_MS = 5000;
const OLD_MS = 20000; // older figures get a notice
const POINTS = 60;
const NOTES_ON_A_PHONE = 3; // more would push the search out of sight
const SVG = 'http://www.w3.org/2000/svg';
const TONES = {working: 'good', behind: 'warn', paused: 'warn', 'no workers': 'bad', stuck: 'bad', failing: 'bad',
  damaged: 'bad', 'refuses appends': 'bad', 'many ids': 'warn', 'dead letters': 'warn', 'no worker yet': 'bad', silent: 'bad'};

const $ = (selector) => document.querySelector(selector);

// ---- formatting ----

function scaled(value, base, units) {
  let unit = 0;
  for (; value >= 999.5 && unit < units.length - 1; unit++) value /= base;
  return (value < 9.95 && (unit > 0 || value % 1 > 0) ? value.toFixed(1) : Math.round(value)) + units[unit];
}

const count = (value) => value === undefined ? '–' : scaled(value, 1000, ['', 'k', 'M', 'G', 'T']);
const bytes = (value) => scaled(value, 1024, [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB']);
const sentence = (text) => text[0].toUpperCase() + text.slice(1) + '.';

function duration(ms) {
  const seconds = ms / 1000;
  if (seconds < 120) return `${Math.round(seconds)}\u00a0s`;
  if (seconds < 7200) return `${Math.round(seconds / 60)}\u00a0min`;
  return seconds < 172800 ? `${Math.round(seconds / 3600)}\u00a0h` : `${Math.round(seconds / 86400)}\u00a0days`;
}

// ---- the history of each figure that is shown ----

let series = new Map();
let shownSeries = new Map();

// Returns the recent values. With `isCounter` these are rates per second, except while the count of `jumps` changes.
function track(key, timeMs, value, isCounter, jumps) {
  const own = series.get(key) ?? {values: []};
  shownSeries.set(key, own);
  if (own.timeMs === timeMs) return own.values;
  if (!isCounter) own.values.push(value);
  else if (timeMs > own.timeMs && jumps === own.jumps)
    own.values.push(Math.max(value - own.last, 0) * 1000 / (timeMs - own.timeMs));
  Object.assign(own, {timeMs, jumps, last: value, values: own.values.slice(-POINTS)});
  return own.values;
}

// ---- elements ----

function element(tag, className, ...children) {
  const node = document.createElement(tag);
  if (className) node.className = className;
  node.append(...children);
  return node;
}

// The key says which thing a row or a note is about.
function keyed(tag, key, ...children) {
  const node = element(tag, '', ...children);
  node.dataset.key = key;
  return node;
}

const badge = (text, tone) => element('span', `badge ${tone ?? ''}`, text);
const cell = (...children) => element('td', '', ...children);
const number = (text) => element('td', 'number', text);
const wideNumber = (text) => element('td', 'number wide', text);
const widestNumber = (value) => element('td', 'number widest', count(value));
const name = (text) => element('bdi', '', text);

function chart(values) {
  const svg = document.createElementNS(SVG, 'svg');
  const line = document.createElementNS(SVG, 'polyline');
  const most = Math.max(...values, 1);
  const step = 100 / Math.max(values.length - 1, 1);
  svg.setAttribute('viewBox', '0 0 100 20');
  svg.setAttribute('preserveAspectRatio', 'none');
  svg.setAttribute('aria-hidden', 'true');
  line.setAttribute('points', values.map((value, i) => `${i * step},${19 - 18 * value / most}`).join(' '));
  svg.append(line);
  return svg;
}

// Touches only what differs, so that a selection and the keyboard's focus outlast a refresh.
function update(parent, children) {
  children.forEach((child, i) => {
    const old = parent.childNodes[i];
    if (!old) parent.append(child);
    else if (old.isEqualNode(child)) return;
    else if (child.hasChildNodes() && old.cloneNode().isEqualNode(child.cloneNode())) update(old, [...child.childNodes]);
    else old.replaceWith(child);
  });
  while (parent.childNodes.length > children.length) parent.lastChild.remove();
}

// A node that is moved loses its selection. So with `keepsPlaces`, the order decides only where a new one goes.
function updateList(parent, children, keepsPlaces) {
  const wanted = new Set(children.map((child) => child.dataset.key));
  const present = new Map([...parent.children].map((old) => [old.dataset.key, old]));
  for (const [key, old] of present) if (!wanted.has(key)) old.remove();
  let previous = null;
  for (const child of children) {
    const old = present.get(child.dataset.key);
    const node = old ?? child;
    if (old) update(old, [...child.childNodes]);
    if (!old || (!keepsPlaces && old.previousSibling !== previous))
      parent.insertBefore(node, previous ? previous.nextSibling : parent.firstChild);
    previous = node;
  }
}

function setText(selector, text) {
  if ($(selector).textContent !== text) $(selector).textContent = text;
}

// ---- what needs attention ----

let wantsAllNotes = false;

function problem(word, tone, subject, reason, command) {
  const advice = element('code', '', command);
  if (command) advice.tabIndex = 0;
  const title = element('strong', '', ...subject);
  return keyed('li', JSON.stringify([word, title.textContent, command]),
      badge(word, tone), element('div', '', element('span', '', title, ' ', reason), advice));
}

function problemsOfDaemon({health, nodes, log, program, is_remote: isRemote}) {
  const list = [];
  // Any command on a remote mount would wait in silence until its server is back.
  const command = isRemote ? '' : `${program} ${nodes.length > 0 ? 'cluster status' : 'stat'}`;
  if (health !== 'ok') list.push(problem('unhealthy', 'bad', [], sentence(health), command));
  for (const node of nodes.filter((node) => !node.answers))
    list.push(problem('node down', 'bad', [`Node ${node.id}`], `does not answer at ${node.address}.`, command));
  for (const node of nodes.filter((node) => node.answers && node.room_bytes === 0))
    list.push(problem('node full', 'bad', [`Node ${node.id}`], 'has no room for appends on its disk.', command));
  if (log && !log.complete)
    list.push(problem('incomplete', 'bad', [], 'Some topics are out of reach, and are left out below.', command));
  if (log?.disk && log.disk.free_bytes < log.disk.size_bytes / 10) {
    const reason = `has only ${bytes(log.disk.free_bytes)} free. Appends fail when it is full.`;
    list.push(problem('disk', 'bad', ['The disk'], reason, `${program} stat --space`));
  }
  return list;
}

function problemOfTopic({topic, source, trouble, reason, command}) {
  return problem(trouble, TONES[trouble], [name(source ?? topic)], `${reason}.`, command);
}

function problemOfQueue(queue) {
  const topics = queue.topics > 1 ? `${queue.topics.toLocaleString()} topics` : name(queue.topic);
  const subject = queue.is_queue ? [topics, ':'] : [topics, ' · ', name(queue.group), ':'];
  if (queue.damaged) return problem('damaged', 'bad', subject, 'Its position is lost.', queue.command);
  const lag = queue.lag > 0 ? ` Lag: ${count(queue.lag)}, oldest ${duration(queue.lag_ns / 1e6)}.` : '';
  return problem(queue.condition, TONES[queue.condition], subject, sentence(queue.reason) + lag, queue.command);
}

function problemOfGroup({group, unread, paused, command}) {
  if (paused) return problem('paused', 'warn', ['Group ', name(group)], 'is paused, so its first worker will get no job.', command);
  const others = unread.count - unread.rows.length;
  const topics = unread.rows.join(', ') + (others > 0 ? ` and ${others.toLocaleString()} more` : '');
  const reason = `has never had a worker${unread.count > 0 ? `, and no group reads ${topics}` : ''}. ` +
    'Start its worker, or delete the group: until then, no topic frees its consumed entries.';
  return problem('no worker yet', unread.count > 0 ? 'bad' : 'warn', ['Group ', name(group)], reason, command);
}

function problemOfBudget({condition, reason}) {
  return problem(condition, condition === 'total reached' ? 'warn' : 'bad', [], sentence(reason), '');
}

function showAttention(status) {
  const log = status.log;
  const kinds = log ? [[log.topics.attention, problemOfTopic], [log.queues.attention, problemOfQueue],
    [log.unused_groups, problemOfGroup], [log.budget_notes, problemOfBudget]] : [];
  const isWarning = (note) => note.firstChild.classList.contains('warn');
  const known = [...problemsOfDaemon(status), ...kinds.flatMap(([{rows}, describe]) => rows.map(describe))]
      .sort((a, b) => isWarning(a) - isWarning(b));
  const total = known.length + kinds.reduce((sum, [{count: all, rows}]) => sum + all - rows.length, 0);
  const list = wantsAllNotes || !matchMedia('(max-width: 40rem)').matches ? known : known.slice(0, NOTES_ON_A_PHONE);
  const leftOut = total - list.length;
  const before = new Set($('#attention ul').children);
  updateList($('#attention ul'), list, true);
  // The button is about to go, so the keyboard continues at the first note that it has added.
  if (wantsAllNotes && document.activeElement === $('#all-notes'))
    [...$('#attention ul').children].find((note) => !before.has(note))?.querySelector('[tabindex]')?.focus();
  setText('#all-notes', `Show ${leftOut.toLocaleString()} more`);
  $('#all-notes').hidden = leftOut === 0 || wantsAllNotes;
  setText('#attention .more', leftOut > 0 && wantsAllNotes ? `And ${leftOut.toLocaleString()} more. Search to find them.` : '');
  $('#attention').hidden = total === 0;
  if (status.health !== 'ok') showHealth('Unhealthy', 'bad');
  else if (total > 0) showHealth(`${total.toLocaleString()} ${total === 1 ? 'thing needs' : 'things need'} attention`, 'warn');
  else showHealth(status.log ? 'All is well' : 'Loading…', status.log ? 'good' : '');
}

function showHealth(text, tone) {
  setText('#health', text);
  $('#health').className = tone;
  document.title = `${text} · walrus`;
}

// ---- totals and tables ----

function showTotal(selector, values, unit) {
  setText(`${selector} p`, count(values.at(-1)) + (values.length > 0 ? unit : ''));
  $(`${selector} svg`)?.remove();
  $(selector).append(chart(values));
}

function showTotals({taken_ms: time, topics, queues, disk, complete}) {
  showTotal('#total-in', track('in', time, topics.appended, true, complete), '/s');
  showTotal('#total-out', track('out', time, queues.consumed, true, queues.jumps), '/s');
  showTotal('#total-lag', track('lag', time, queues.lag, false), '');
  $('#disk').hidden = !disk;
  if (!disk) return;
  setText('#disk p', bytes(disk.log_bytes));
  setText('#disk small', `${bytes(disk.free_bytes)} free on a disk of ${bytes(disk.size_bytes)}`);
  $('#disk meter').value = disk.log_bytes / Math.max(disk.log_bytes + disk.free_bytes, 1);
}

function jobProgress({partition, sequence, percent}) {
  const bar = Object.assign(element('progress', ''), {max: 100, value: percent});
  return element('small', 'job', `job ${partition === null ? '' : `${partition}/`}${sequence} `, bar, ` ${percent}%`);
}

function queueRow(queue, time) {
  const key = JSON.stringify([queue.topic, queue.group]);
  return keyed('tr', key,
      cell(name(queue.topic), ' ', element('small', '', queue.is_queue ? 'queue' : name(queue.group))),
      cell(badge(queue.condition, TONES[queue.condition]),
          element('small', 'reason', queue.condition === 'limited' ? sentence(queue.reason) : ''),
          ...queue.jobs.map(jobProgress)),
      wideNumber(['Kafka', 'copy'].includes(queue.kind) ? queue.kind : `${queue.busy_workers} of ${queue.workers}`),
      number(count(queue.lag)),
      element('td', 'wide', chart(track(`lag ${key}`, time, queue.lag, false))),
      number(queue.lag > 0 ? duration(queue.lag_ns / 1e6) : '–'),
      ...[queue.ready, queue.in_flight, queue.delayed + queue.waiting_for_key].map(widestNumber),
      wideNumber(count(track(`out ${key}`, time, queue.consumed, true, queue.jumps).at(-1))),
      widestNumber(queue.acknowledged), wideNumber(count(queue.failed)));
}

function topicRow(topic, time) {
  const rates = track(`in ${topic.topic}`, time, topic.appended, true);
  const marks = [topic.is_queue && 'queue', topic.partitions > 0 && `${topic.partitions} partitions`].filter(Boolean);
  return keyed('tr', topic.topic,
      cell(name(topic.topic), ' ', element('small', '', marks.join(', '))),
      number(count(rates.at(-1))),
      element('td', 'wide', chart(rates)),
      number(count(topic.entries)),
      number(bytes(topic.disk_bytes)),
      number(topic.groups > 0 ? count(topic.lag) : 'no group'));
}

function nodeRow(node) {
  return keyed('tr', node.id,
      cell(`${node.id} `, element('small', '', node.address + (node.is_self ? ' (this node)' : ''))),
      cell(node.answers && node.room_bytes > 0 ? badge('up', 'good') : badge(node.answers ? 'full' : 'down', 'bad')),
      cell(node.answers ? node.role : '–'),
      number(node.answers ? bytes(node.room_bytes) : '–'));
}

// The logs and machines that copy into this log.
function showSources({count: all, rows}) {
  const row = ({source, is_silent: isSilent, age_ms: age}) => keyed('tr', source,
      cell(name(source), ' ', isSilent ? badge('silent', TONES.silent) : ''), number(`${duration(age)} ago`));
  rows.sort((a, b) => a.source.localeCompare(b.source, 'en', {numeric: true}));
  $('#sources').hidden = all === 0;
  updateList($('#sources tbody'), rows.map(row));
  setText('#sources .more', all > rows.length ? `And ${(all - rows.length).toLocaleString()} more. Search to find them.` : '');
}

// The directories that have retention=total:SIZE.
function showBudgets({count: all, rows}) {
  const row = ({directory, condition, used_bytes: used, limit_bytes: limit}) => keyed('tr', directory,
      cell(directory === '' ? 'The whole log' : name(directory)), cell(condition), number(bytes(used)), number(bytes(limit)));
  $('#budgets').hidden = all === 0;
  updateList($('#budgets tbody'), rows.map(row));
  setText('#budgets .more', all > rows.length ? `And ${(all - rows.length).toLocaleString()} more. Search to find them.` : '');
}

// The daemon chooses the rows by importance. The best matches come first, and then all go by name, to keep their place.
function showTable(selector, {count: all, found}, isComplete, makeRow, noun, choice) {
  const byName = (a, b) => b.match - a.match || a.topic.localeCompare(b.topic, 'en', {numeric: true}) ||
    (a.group ?? '').localeCompare(b.group ?? '');
  let more = '';
  if (found.count === 0 && !isComplete) more = `No ${noun} is within reach.`;
  else if (found.count === 0) more = all > 0 ? `No ${noun} matches.` : `There is no ${noun} yet.`;
  else if (found.count > found.rows.length)
    more = `The ${found.rows.length} ${choice} of ${found.count.toLocaleString()}. Search to find the others.`;
  updateList($(`${selector} tbody`), found.rows.sort(byName).map(makeRow));
  $(`${selector} table`).hidden = found.count === 0;
  setText(`${selector} .more`, more);
}

function show(status) {
  const log = status.log;
  status.nodes.sort((a, b) => a.id - b.id);
  setText('#machine', status.machine);
  setText('#version', `walrus ${status.version}`);
  showAttention(status);
  $('#nodes').hidden = status.nodes.length === 0;
  updateList($('#nodes tbody'), status.nodes.map(nodeRow));
  if (!log) return;
  showTotals(log);
  showSources(log.sources);
  showBudgets(log.budgets);
  showTable('#queues', log.queues, log.complete, (queue) => queueRow(queue, log.taken_ms), 'queue', 'most urgent');
  showTable('#topics', log.topics, log.complete, (topic) => topicRow(topic, log.taken_ms), 'topic', 'most recently written');
  [series, shownSeries] = [shownSeries, new Map()];
}

// ---- asking the daemon ----

let timer;
let round = 0;
let answeredAt;

function showNotice(text) {
  setText('#notice', text);
  $('#notice').hidden = !text;
}

function otherCase(character) {
  const other = character === character.toLowerCase() ? character.toUpperCase() : character.toLowerCase();
  return [...other].length === 1 ? other : character;
}

async function ask() {
  const find = $('#find').value.trim();
  const other = [...find].map(otherCase).join('');
  const url = `status.json?${new URLSearchParams({find, other, notes: wantsAllNotes ? 'all' : 'first'})}`;
  const response = await fetch(url, {signal: AbortSignal.timeout(TIMEOUT_MS)});
  return response.ok ? response.json() : null;
}

async function refresh() {
  const own = ++round;
  clearTimeout(timer);
  const status = await ask().catch(() => null);
  if (own !== round) return;
  if (!document.hidden) timer = setTimeout(refresh, status && !status.log ? REFRESH_MS / 4 : REFRESH_MS);
  document.body.classList.toggle('stale', !status);
  if (!status) {
    showHealth('No answer', 'bad');
    showNotice(`The daemon does not answer.${answeredAt ? ` The figures below are from ${answeredAt.toLocaleTimeString()}.` : ''}`);
    return;
  }
  answeredAt = new Date();
  showNotice(status.log?.age_ms > OLD_MS ? `The figures below are ${duration(status.log.age_ms)} old.` : '');
  show(status);
}

// The address keeps the search, for a reload or a bookmark.
$('#find').value = new URLSearchParams(location.hash.slice(1)).get('find') ?? '';
$('#find').addEventListener('input', ({target: {value: find}}) => {
  history.replaceState(null, '', find ? `#${new URLSearchParams({find})}` : location.pathname);
  refresh();
});
$('#all-notes').addEventListener('click', () => {
  wantsAllNotes = true;
  refresh();
});
document.addEventListener('visibilitychange', refresh);
document.addEventListener('focusin', ({target}) => target.tagName === 'CODE' && getSelection().selectAllChildren(target));
document.addEventListener('keydown', (event) => {
  if (event.key !== '/' || event.target === $('#find')) return;
  event.preventDefault();
  $('#find').focus();
});
refresh();
