// The fields of forms, and the dialogs in which actions run.
import { actionForm } from './action.js';
import { h } from './dom.js';
import { drafts } from './place.js';
import { button, notice } from './widgets.js';

/** @typedef {import('./action.js').Action} Action */
/** @typedef {import('./action.js').Plan} Plan */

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
 * Opens a form in a modal dialog, unless one is open. Closing the dialog cancels its action.
 * @param {string} title
 * @param {Action} action
 */
export function ask(title, action) {
    if (document.querySelector('dialog[open]') !== null) return;
    const closing = new AbortController();
    const kept = notice('note', 'Escape does not discard what you have typed. Press Cancel for that.');
    let hasText = drafts.has(action.draft ?? '');
    const cancel = () => closing.abort(new Error('You have cancelled it, and nothing was changed.'));
    const dismiss = () => {
        drafts.delete(action.draft ?? '');
        cancel(); // The close event comes later.
        dialog.close();
    };
    /** @type {HTMLDialogElement} */
    const dialog = h(
        'dialog',
        {
            'aria-labelledby': 'dialog-title',
            onclose() {
                cancel();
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
        hasText && notice('note', 'This is what you had typed and not saved. Cancel discards it.'),
        actionForm(action, { onDone: dismiss, cancel: button('Cancel', dismiss), cancelled: closing.signal }),
    );
    document.body.append(dialog);
    dialog.showModal();
    /** @type {HTMLElement | null} */
    const first = dialog.querySelector('.field:not([hidden]) > :is(input, select, textarea):enabled, button.primary');
    first?.focus();
}

/** @type {(title: string, verb: string, plan: Plan, look?: Action['look']) => void} opens a dialog whose text is fixed */
export const confirm = (title, verb, plan, look) => ask(title, { verb, plan: () => plan, look });
