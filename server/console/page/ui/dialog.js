// Forms that change something. Each shows the command that does the same, and one that destroys data asks for a name.
import { h, keep, show } from './dom.js';
import { explain, refresh } from './panel.js';
import { button, commandBox, notice, toast } from './widgets.js';

/**
 * What a form would do with its present values.
 * @typedef {object} Plan
 * @property {string} command
 * @property {Child} [preview]
 * @property {{ name?: string, warning: string }} [destroys] what is lost, and any name that the user must type
 * @property {(progress: (done: number) => void, closed?: AbortSignal) => Promise<string>} run makes the change, and
 *     returns a report. A change of many steps ends when its dialog is closed.
 */

/**
 * @typedef {object} Action
 * @property {string} verb the label of its button
 * @property {Child} [body]
 * @property {() => Plan} plan is called after each input, and throws if the values are wrong
 */

/** @type {(label: string, control: HTMLElement, hint?: Child) => HTMLElement} */
export const field = (label, control, hint) =>
    h(
        'label',
        control instanceof HTMLTextAreaElement ? 'field wide' : 'field',
        h('span', '', label),
        control,
        hint && h('small', 'soft', hint),
    );

/** @type {(name: string, value?: string, placeholder?: string) => HTMLInputElement} */
export const input = (name, value, placeholder) =>
    h('input', { name, value, placeholder, autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false' });

/** @type {(name: string, value: string, rows: number, placeholder?: string) => HTMLTextAreaElement} */
export const textarea = (name, value, rows, placeholder) =>
    h('textarea', { name, rows, placeholder, spellcheck: 'false' }, value);

/** @type {(name: string, choices: Record<string, string>, value?: string) => HTMLSelectElement} */
export const select = (name, choices, value) =>
    h(
        'select',
        { name },
        Object.entries(choices).map(([key, text]) => h('option', { value: key, selected: key === value }, text)),
    );

/** @type {(...list: Child[]) => HTMLElement} */
export const fields = (...list) => h('div', 'fields', list);

/**
 * @param {Action} action
 * @param {{ onDone?: () => void, cancel?: HTMLElement, closed?: AbortSignal }} [options]
 */
export function actionForm({ verb, body, plan }, { onDone, cancel, closed } = {}) {
    const typed = input('confirmation'),
        prompt = h('span');
    const confirmation = h('label', 'field', prompt, typed);
    const preview = h('div', 'stack'),
        warning = h('div', 'stack'),
        command = h('div', 'stack'),
        problem = h('div', 'stack');
    const progress = h('progress', { hidden: true, 'aria-label': 'Progress' }),
        submit = h('button', '', verb);
    let running = false;

    /** @param {boolean} complain whether to show what is wrong; a form that is being filled in is often incomplete */
    const update = (complain) => {
        /** @type {Plan | undefined} */
        let next;
        try {
            next = plan();
            show(problem);
        } catch (error) {
            show(problem, complain && explain(error));
        }
        show(preview, next?.preview);
        show(warning, next?.destroys && notice('error', next.destroys.warning));
        show(command, next && commandBox(next.command));
        show(prompt, 'Type ', h('code', '', next?.destroys?.name), ' to confirm');
        confirmation.hidden = next?.destroys?.name === undefined;
        submit.className = next?.destroys ? 'primary danger' : 'primary';
        submit.disabled = running || (next?.destroys?.name !== undefined && typed.value !== next.destroys.name);
        return submit.disabled ? undefined : next;
    };

    const onsubmit = async (/** @type {Event} */ event) => {
        event.preventDefault();
        const next = update(true);
        if (next === undefined) return;
        running = submit.disabled = true;
        try {
            toast(await next.run((done) => Object.assign(progress, { hidden: false, value: done }), closed));
            running = false;
            update(false);
            onDone?.();
        } catch (error) {
            running = false;
            update(false);
            show(problem, explain(error));
            if (closed?.aborted) toast(error instanceof Error ? error.message : `${error}`, 'warning');
        }
        progress.hidden = true;
        if (document.activeElement === document.body) submit.focus();
        refresh();
    };
    const form = h(
        'form',
        {
            class: 'stack',
            onsubmit,
            oninput: () => update(false),
            onkeydown(/** @type {KeyboardEvent} */ event) {
                if (event.key === 'Enter' && (event.ctrlKey || event.metaKey)) form.requestSubmit();
            },
        },
        body,
        preview,
        command,
        h('div', 'stack footer', warning, confirmation, problem, h('div', 'actions end', progress, cancel, submit)),
    );
    update(false);
    return keep(form);
}

/**
 * Opens a form in a modal dialog.
 * @param {string} title
 * @param {Action} action
 */
export function ask(title, action) {
    const closing = new AbortController();
    const kept = notice('note', 'Escape does not discard what you have typed. Press Cancel for that.');
    let hasText = false;
    /** @type {HTMLDialogElement} */
    const dialog = h(
        'dialog',
        {
            'aria-labelledby': 'dialog-title',
            onclose() {
                closing.abort();
                dialog.remove();
            },
            oninput: (/** @type {Event} */ event) => void (hasText ||= event.target instanceof HTMLTextAreaElement),
            onkeydown(/** @type {KeyboardEvent} */ event) {
                if (event.key !== 'Escape' || !hasText) return;
                event.preventDefault();
                dialog.querySelector('.footer')?.prepend(kept);
            },
        },
        h('h2', { id: 'dialog-title' }, title),
        actionForm(action, {
            onDone: () => dialog.close(),
            cancel: button('Cancel', () => dialog.close()),
            closed: closing.signal,
        }),
    );
    document.body.append(dialog);
    dialog.showModal();
    /** @type {HTMLElement | null} */
    const first = dialog.querySelector('.field:not([hidden]) > :is(input, select, textarea):enabled, button.primary');
    first?.focus();
}

/** @type {(title: string, verb: string, plan: Plan) => void} opens a dialog without fields */
export const confirm = (title, verb, plan) => ask(title, { verb, plan: () => plan });
