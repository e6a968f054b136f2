// Draws all parts of the page from one view.
'use strict';

// The bar that stays in view while the page isn't live.
function show_bar() {
  const text = view.state === 'past' ? [html('b', {}, 'The past:'), ` the cluster${as_of()}.`]
    : [html('b', {}, `Stale since ${clock(view.at)}:`), view.cause === 'silent' ? ' the agent doesn’t answer.' : ' new data hasn’t come yet.'];
  $('bar').hidden = view.state === 'live';
  $('back').hidden = view.state !== 'past';
  patch($('since'), view.state === 'live' ? [] : text);
}

// A hidden page doesn't follow the agent, so the title of its tab makes no claim.
function title_of(headline) {
  if (document.hidden) return 'memberd';
  return view.state === 'past' ? `The past${as_of()}` : headline.replace(/\.$/, '');
}

function show() {
  update_view();
  if (!known.info) {
    patch($('words').firstChild, [view.cause === 'silent' ? 'The agent does not answer.' : 'Asking the agent …']);
    return;
  }
  const members = view.members.filter(m => m.state !== 'left');
  const is_minority = members.length > 2 && members.filter(m => m.state !== 'alive' && age(m) < QUIET_S).length * 2 >= members.length;
  const [headline, ...rest] = words();
  document.title = `${title_of(headline)} · ${known.info.cluster}`;
  document.body.dataset.state = view.state;
  patch($('cluster'), [known.info.cluster]);
  patch($('agent'), [`as seen by ${known.info.name}`]);
  // The headline's letters shrink before a long name breaks.
  const longest_em = Math.max(...headline.split(' ').map(word => width_of(word, font_of(100, 650)) / 100));
  patch($('words'), [html('h1', {'aria-live': 'polite', style: `--longest-word:${longest_em}`}, unbroken(headline)), ...rest]);
  show_bar();
  show_ring(is_minority);
  show_card();
  show_history(is_minority);
  show_lookup();
  show_members();
}

// Redraws, so that the ages on the page keep growing. A large cluster is redrawn less often, so that typing stays quick,
// but at once when the page's state changes.
let shown_at = 0;
function keep_showing() {
  setTimeout(keep_showing, 250);
  if (Date.now() - shown_at < Math.max(450, known.members.length / 2) && state_of_page().state === view.state) return;
  shown_at = Date.now();
  show();
}

addEventListener('resize', show);
keep_showing();
follow();
