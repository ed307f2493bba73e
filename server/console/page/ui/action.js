// The life cycle of every action that changes something. A view describes the action, and this module runs it:
//
// 1. It reads the state again (`look`), and asks again if the action would now destroy more than the form has shown.
// 2. It runs the action once, however often the user presses, and passes a cancellation on.
// 3. It reports the outcome that the action has observed, or that the outcome is unknown.
import { NoReplyError } from '../nats/connection.js';
import { asShown } from '../text/match.js';
import { h, keep, show } from './dom.js';
import { explain, refresh } from './panel.js';
import { drafts } from './place.js';
import { commandBox, notice, toast } from './widgets.js';

/** The pause in the typing after which a form counts again. */
const LOOK_MS = 200;
/** A press of an unchanged form so soon after a success belongs to the press before it. */
const REPEAT_MS = 600;
/** An amount that keeps growing could never be confirmed, so a second confirmation covers this multiple of it. */
const GROWTH = 2;

/**
 * What an action destroys.
 * @typedef {object} Loss
 * @property {string} warning
 * @property {string} [name] the user must type this name
 * @property {string} [consent] the user must tick a box with this label
 * @property {Record<string, number>} [amounts] A new key or a larger amount needs a new confirmation.
 */

/**
 * What a form would do with its present values.
 * @typedef {object} Plan
 * @property {string} command
 * @property {Child} [preview]
 * @property {Loss} [destroys]
 * @property {(progress: (done: number) => void, cancelled: AbortSignal) => Promise<string>} run makes the change, and
 *     returns a report. A change of many steps stops and cleans up when it is cancelled.
 */

/**
 * @typedef {object} Action
 * @property {string} verb the label of its button
 * @property {Child} [body]
 * @property {() => Plan} plan is called after each input, and throws if the values are wrong
 * @property {() => Promise<unknown>} [look] reads the state on which `plan` depends, and changes nothing. It is called
 *     before each run, and throws if the action is no longer possible.
 * @property {boolean} [counts] `look` is also called when the form opens and after input, so the warning is current.
 * @property {string} [draft] the name under which the typed values outlast the form, until a dialog succeeds or is cancelled
 */

let runningActions = 0;
/** @type {Set<string | HTMLElement>} the drafts, and the forms without one, whose text was not sent */
const unsent = new Set();
addEventListener('beforeunload', (event) => {
    if (runningActions > 0 || [...unsent].some((text) => typeof text !== 'string' || drafts.has(text)))
        event.preventDefault();
});

/** @type {(loss: Loss | undefined, confirmed: Loss | undefined, factor: number) => boolean} */
const exceeds = (loss, confirmed, factor) =>
    loss !== undefined &&
    (confirmed === undefined ||
        Object.entries(loss.amounts ?? {}).some(([key, amount]) => amount > factor * (confirmed.amounts?.[key] ?? 0)));

/** @type {(loss: Loss | undefined, confirmed: Loss | undefined) => boolean} whether an amount that was shown has grown */
const hasGrown = (loss, confirmed) =>
    Object.entries(confirmed?.amounts ?? {}).some(([key, amount]) => (loss?.amounts?.[key] ?? 0) > amount);

/** Returns the controls with which the user confirms a loss. */
function confirmation() {
    const typed = h('input', { name: 'confirmation', autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' }),
        tick = h('input', { name: 'consent', type: 'checkbox' }),
        [prompt, label] = [h('span'), h('span')];
    const [byName, byTick] = [h('label', 'field', prompt, typed), h('label', 'consent', tick, label)];
    return {
        element: [byName, byTick],
        owns: (/** @type {unknown} */ control) => control === typed || control === tick,
        withdraw: () => void ((typed.value = ''), (tick.checked = false)),
        /** @param {Partial<Loss>} [loss] Shows the question about the loss, and returns whether it is answered. */
        ask({ name, consent } = {}) {
            show(prompt, 'Type ', h('code', '', name), ' to confirm');
            show(label, consent);
            byName.hidden = name === undefined;
            byTick.hidden = consent === undefined;
            return (
                (name === undefined || asShown(typed.value) === asShown(name)) &&
                (consent === undefined || tick.checked)
            );
        },
    };
}

/** @type {(form: HTMLFormElement) => HTMLInputElement[]} the controls whose values make a draft */
const draftControls = (form) =>
    /** @type {HTMLInputElement[]} */ ([...form.querySelectorAll('[name]:enabled:not([type=file], .footer *)')]);

/** @param {unknown} error */
const outcomeOf = (error) =>
    error instanceof NoReplyError
        ? new Error(
              `${error.message} The server may have carried it out all the same, so check that before you repeat it.`,
          )
        : error;

/**
 * @param {Action} action
 * @param {{ onDone?: () => void, cancel?: HTMLElement, cancelled?: AbortSignal }} [options]
 */
export function actionForm(
    { verb, body, plan, look, counts, draft },
    { onDone, cancel, cancelled = new AbortController().signal } = {},
) {
    const question = confirmation();
    const [preview, warning, command, problem] = [1, 2, 3, 4].map(() => h('div', 'stack'));
    const progress = h('progress', { hidden: true, 'aria-label': 'Progress' }),
        submit = h('button', '', verb);
    /** @type {Plan | undefined} what the form shows */
    let shown;
    /** @type {Promise<unknown>} */
    let lastLook = Promise.resolve();
    let running = false,
        factor = 1,
        doneAt = -Infinity,
        timer = 0;

    /** @param {boolean} complain whether to show what is wrong; a form that is being filled in is often incomplete */
    const update = (complain) => {
        try {
            shown = plan();
        } catch (error) {
            shown = undefined;
            if (complain) show(problem, explain(error));
        }
        show(preview, shown?.preview);
        show(warning, shown?.destroys && notice('error', shown.destroys.warning));
        show(command, shown?.command ? commandBox(shown.command) : undefined);
        submit.className = shown?.destroys ? 'primary danger' : 'primary';
        submit.disabled = !question.ask(shown?.destroys) || running;
    };

    /** Reads the state, and withdraws a confirmation that no longer covers the loss. Returns whether it covers it. */
    const lookAgain = async () => {
        const confirmed = shown?.destroys;
        // Looks take turns, so that an older result never replaces a newer one.
        await (lastLook = lastLook.then(look, look));
        update(false);
        if (!exceeds(shown?.destroys, confirmed, factor)) return true;
        question.withdraw();
        update(false);
        return false;
    };

    /** @param {number} pause A failure here is not shown, because the look before the run meets it again. */
    const countSoon = (pause) => {
        clearTimeout(timer);
        form.ariaBusy = 'true';
        const mine = (timer = setTimeout(async () => {
            if (shown !== undefined && !running && !cancelled.aborted) await lookAgain().catch(() => {});
            if (timer === mine) form.ariaBusy = null;
        }, pause));
    };

    /** Returns the report of the action, and throws if it has not been carried out. */
    const carryOut = async () => {
        const confirmed = shown?.destroys,
            isCovered = await lookAgain();
        cancelled.throwIfAborted();
        if (!isCovered) {
            const grows = hasGrown(shown?.destroys, confirmed);
            factor = grows ? GROWTH : 1;
            throw new Error(
                grows
                    ? 'Nothing was changed yet, because this would destroy more than you have confirmed. Read the warning, and confirm it. ' +
                          'The amount is growing, so that confirmation covers up to twice as much.'
                    : 'Nothing was changed yet. Read the warning, and confirm it.',
            );
        }
        const onProgress = (/** @type {number} */ done) => void Object.assign(progress, { hidden: false, value: done });
        try {
            return await plan().run(onProgress, cancelled);
        } catch (error) {
            // Another client may have come first. The form then shows what it has done.
            if (!cancelled.aborted && !(error instanceof NoReplyError)) await lookAgain().catch(() => {});
            throw outcomeOf(error);
        }
    };

    const onsubmit = async (/** @type {Event} */ event) => {
        event.preventDefault();
        if (running || performance.now() < doneAt + REPEAT_MS) return;
        show(problem);
        update(true);
        if (shown === undefined || submit.disabled) return;
        // The values must stay those that the user has confirmed.
        running = submit.disabled = controls.inert = true;
        runningActions++;
        const focused = document.activeElement;
        try {
            const report = await carryOut();
            toast(cancelled.aborted ? `It was too late to cancel. ${report}` : report);
            doneAt = performance.now();
            unsent.delete(draft ?? form);
            onDone?.();
        } catch (error) {
            show(problem, explain(error));
            if (cancelled.aborted) toast(error instanceof Error ? error.message : `${error}`, 'warning');
        }
        runningActions--;
        running = controls.inert = false;
        progress.hidden = true;
        update(false);
        if (document.activeElement === document.body && focused instanceof HTMLElement) focused.focus();
        refresh();
    };

    const oninput = (/** @type {Event} */ { target }) => {
        if (!question.owns(target)) {
            [doneAt, factor] = [-Infinity, 1];
            show(problem);
            if (draft) drafts.set(draft, new Map(draftControls(form).map(({ name, value }) => [name, value])));
            if (target instanceof HTMLTextAreaElement) unsent.add(draft ?? form);
            if (counts) countSoon(LOOK_MS);
        }
        update(false);
    };

    const controls = h('div', 'stack controls', body);
    const form = h(
        'form',
        {
            class: 'stack',
            onsubmit,
            oninput,
            onkeydown(/** @type {KeyboardEvent} */ event) {
                if (
                    event.key !== 'Enter' ||
                    (event.target instanceof HTMLTextAreaElement && !event.ctrlKey && !event.metaKey)
                )
                    return;
                if (event.repeat) event.preventDefault();
                else if (event.ctrlKey || event.metaKey) form.requestSubmit();
            },
        },
        controls,
        preview,
        command,
        h('div', 'stack footer', warning, question.element, problem, h('div', 'actions end', progress, cancel, submit)),
    );
    // The second click of a double click lands on whatever the first has put there.
    const ignoreSecondClick = (/** @type {MouseEvent} */ event) => {
        if (
            event.detail < 2 ||
            !(event.target instanceof Element) ||
            !event.target.closest('.footer :is(button, .consent)')
        )
            return;
        event.preventDefault();
        event.stopPropagation();
    };
    form.addEventListener('click', ignoreSecondClick, { capture: true });
    cancelled.addEventListener('abort', () => unsent.delete(form));
    for (const control of draftControls(form))
        control.value = drafts.get(draft ?? '')?.get(control.name) ?? control.value;
    update(false);
    if (counts) countSoon(0);
    return keep(form);
}
