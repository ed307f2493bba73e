// Remembers the user's place in each of the last entries of the browser's history, so that Back returns to it.
import { randomToken } from '../text/bytes.js';

const PLACES_MAX = 12;
const RESTORE_MS = 5000;

/** @type {Map<string, Map<string, any>>} by the ID in the entry's state; the most recent last */
const places = new Map();
let present = new Map();

/** @type {Map<string, Map<string, string>>} what the user has typed into forms that have left the page, by form and field */
export const drafts = new Map();

/**
 * Returns what the view has kept under this key when it last showed this entry, or else keeps the result of `create`.
 * @template T
 * @param {string} key
 * @param {() => T} create
 * @returns {T}
 */
export function remembered(key, create) {
    if (!present.has(key)) present.set(key, create());
    return present.get(key);
}

/** The places and the drafts hold messages, which the next user must not see. */
export function forgetPlaces() {
    places.clear();
    drafts.clear();
    present = new Map();
}

/**
 * Leaves the present place for that of the history's entry. Returns a function to call when the view is drawn. That
 * scrolls to the remembered position while the content loads, until the user acts.
 * @param {AbortSignal} signal is aborted when the user leaves the view
 */
export function enterPlace(signal) {
    history.scrollRestoration = 'manual';
    present.set('scroll', scrollY);
    if (!places.has(history.state?.place)) history.replaceState({ place: randomToken() }, '');
    const { place } = history.state;
    present = places.get(place) ?? new Map();
    places.delete(place);
    places.set(place, present);
    [...places.keys()].slice(0, -PLACES_MAX).forEach((old) => places.delete(old));
    const top = present.get('scroll') ?? 0;
    return () => {
        scrollTo(0, top);
        if (top === 0) return;
        const growth = new ResizeObserver(() => {
            scrollTo(0, top);
            if (Math.abs(scrollY - top) < 1 && document.querySelector('[aria-busy]') === null) growth.disconnect();
        });
        const end = () => growth.disconnect();
        growth.observe(document.body);
        ['wheel', 'keydown', 'pointerdown'].forEach((type) => addEventListener(type, end, { signal, passive: true }));
        signal.addEventListener('abort', end);
        setTimeout(end, RESTORE_MS);
    };
}
