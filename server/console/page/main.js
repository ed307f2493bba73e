// The console's frame: it signs in, draws the header, and shows the view that the address names.
import { userInfo } from './nats/rights.js';
import { address, here } from './ui/address.js';
import { h, show } from './ui/dom.js';
import { explain, refresh } from './ui/panel.js';
import { enterPlace, forgetPlaces } from './ui/place.js';
import { badge, button, notice, tabs } from './ui/widgets.js';
import { bucketsView, bucketView, keyView } from './views/buckets.js';
import { consumerView } from './views/consumer.js';
import { consumersView } from './views/consumers.js';
import { deadLettersView } from './views/dead_letters.js';
import { messageView } from './views/messages.js';
import { mqttView } from './views/mqtt.js';
import { objectsView, storesView } from './views/objects.js';
import { overviewView } from './views/overview.js';
import { publishView } from './views/publish.js';
import { signIn } from './views/sign_in.js';
import { streamView } from './views/stream.js';
import { streamsView } from './views/streams.js';

const SECTIONS = {
    overview: 'Overview',
    streams: 'Streams',
    consumers: 'Consumers',
    'dead-letters': 'Dead letters',
    buckets: 'Key-value',
    stores: 'Objects',
    publish: 'Publish & subscribe',
    mqtt: 'MQTT',
};

/** @type {Map<string, [view: View, section: keyof typeof SECTIONS]>} */
const PAGES = new Map([
    ['overview', [overviewView, 'overview']],
    ['streams', [streamsView, 'streams']],
    ['stream', [streamView, 'streams']],
    ['message', [messageView, 'streams']],
    ['consumers', [consumersView, 'consumers']],
    ['consumer', [consumerView, 'consumers']],
    ['dead-letters', [deadLettersView, 'dead-letters']],
    ['buckets', [bucketsView, 'buckets']],
    ['bucket', [bucketView, 'buckets']],
    ['key', [keyView, 'buckets']],
    ['stores', [storesView, 'stores']],
    ['store', [objectsView, 'stores']],
    ['publish', [publishView, 'publish']],
    ['mqtt', [mqttView, 'mqtt']],
]);

const [header, offline, main] = /** @type {HTMLElement[]} */ (
    ['header', '#offline', 'main'].map((selector) => document.querySelector(selector))
);
const brand = () =>
    h('a', { class: 'brand', href: address('overview') }, h('img', { src: 'icon.svg', alt: '' }), 'midge');
const route = () => PAGES.get(here().page) ?? /** @type {const} */ ([overviewView, 'overview']);

/**
 * @param {import('./views/sign_in.js').Session} session
 * @param {() => void} signOut
 */
function drawHeader({ nc, user, domain }, signOut) {
    const { server_name: server, server_id: id, cluster, remote_account: account } = nc.info;
    // A server without a name of its own is named by its ID, or "midge".
    const place = [cluster, server === id || server === 'midge' ? location.host : server, domain && `domain ${domain}`];
    show(
        header,
        h(
            'div',
            'title',
            brand(),
            h('span', 'soft place', place.filter(Boolean).join(' · ')),
            nc.online ? badge('connected', 'good') : badge('reconnecting', 'warning'),
            h(
                'span',
                'soft user',
                [user, account !== '$G' && account?.replace(/^(A[A-Z2-7]{7})[A-Z2-7]{48}$/, '$1…')]
                    .filter(Boolean)
                    .join(' · '),
            ),
            button(user === undefined ? 'Sign in' : 'Sign out', signOut),
        ),
        tabs(
            'Sections',
            Object.entries(SECTIONS).map(([page, label]) => [label, address(page), page === route()[1]]),
        ),
    );
    offline.hidden = nc.online;
    show(
        offline,
        !nc.online &&
            'The connection to the server is lost. The console reconnects by itself, and what it shows may be out of date.',
    );
}

/** @type {(context: Context) => Child} A link from the dashboard names the account that it means. */
function otherAccount({ nc, params: { account } }) {
    const own = nc.user?.account ?? nc.info.remote_account;
    return (
        account &&
        own &&
        account !== own &&
        notice(
            'warning',
            h('b', '', 'Another account. '),
            `This link is for the account ${account}, but you are signed in to ${nc.user?.account_name ?? own}. `,
            'Sign in as one of its users.',
        )
    );
}

/** @param {Context} context */
function drawView(context) {
    const [view, section] = route(),
        { key, consumer, bucket, stream } = context.params;
    const focused = document.activeElement?.closest('main') ? document.activeElement.getAttribute('name') : null;
    document.title = `${key ?? consumer ?? bucket ?? stream ?? SECTIONS[section]} · midge console`;
    const restoreScroll = enterPlace(context.signal);
    main.replaceChildren();
    try {
        show(main, otherAccount(context) || view(context));
    } catch (error) {
        show(main, explain(error)); // The address has a wrong parameter.
    }
    // A keyboard user goes on in the field that was sent, or else at the start of the view.
    const again = [...main.querySelectorAll('input')].find((input) => input.name === focused);
    (again ?? main).focus({ preventScroll: true });
    again?.setSelectionRange(again.value.length, again.value.length);
    restoreScroll();
}

/**
 * Shows the views until the user signs out or the server ends the login. Returns the server's reason in the latter case.
 * @param {import('./views/sign_in.js').Session} session
 */
async function run(session) {
    const { nc, js } = session,
        { promise: ended, resolve: end } = Promise.withResolvers();
    const listeners = new AbortController();
    let view = new AbortController();
    const leaveView = () => {
        view.abort();
        document.querySelectorAll('dialog').forEach((dialog) => dialog.close());
    };
    const learnRights = async () => void (nc.user = (await userInfo(nc))?.data ?? nc.user);
    const navigate = () => {
        if (nc.user !== undefined) learnRights(); // A reload of the server may have changed them.
        leaveView();
        view = new AbortController();
        nc.forgetDenials();
        drawHeader(session, () => end(undefined));
        drawView({ nc, js, params: here().params, signal: view.signal });
    };
    await learnRights();
    addEventListener('hashchange', navigate, listeners);
    nc.addEventListener(
        'change',
        () => {
            drawHeader(session, () => end(undefined));
            if (nc.refusal !== undefined) end(undefined);
            else if (nc.online) refresh();
        },
        listeners,
    );
    navigate();
    if (nc.refusal === undefined) await ended;
    listeners.abort();
    leaveView();
    nc.close();
    forgetPlaces();
    // After Sign out, the address must not tell the next user a name or a search.
    if (session.user !== undefined && nc.refusal === undefined) history.replaceState(null, '', location.pathname);
    offline.hidden = true;
    return nc.refusal;
}

/** @param {KeyboardEvent} event */
function focusSearch(event) {
    /** @type {HTMLInputElement | null} */
    const search = main.querySelector('[name=search]');
    if (event.key === '/' && search !== null && !document.activeElement?.matches('input, textarea, select, dialog *')) {
        event.preventDefault();
        search.select();
    }
}

async function start() {
    addEventListener('keydown', focusSearch);
    document.addEventListener('visibilitychange', () => document.hidden || refresh());
    for (let first = true, refusal, server; ; first = false) {
        show(header, h('div', 'title', brand(), h('span', 'soft place', location.host)));
        const session = await signIn(main, { first, refusal, server });
        server = session.nc.info;
        refusal = await run(session);
    }
}

if (!isSecureContext)
    show(
        main,
        notice(
            'error',
            'The console would send your credentials unencrypted. Open it by an https address, or as localhost.',
        ),
    );
else if (!('rawJSON' in JSON && 'withResolvers' in Promise && 'groupBy' in Map))
    show(main, notice('error', 'This browser is too old for the console, because it would round 64-bit numbers.'));
else start();
