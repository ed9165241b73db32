// The SQL editor. It is loaded when it is first shown, because it is most of the console's size.

import { acceptCompletion, autocompletion, type CompletionSource } from "@codemirror/autocomplete";
import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { PostgreSQL, sql } from "@codemirror/lang-sql";
import { HighlightStyle, syntaxHighlighting } from "@codemirror/language";
import { EditorView, keymap, lineNumbers, placeholder } from "@codemirror/view";
import { tags } from "@lezer/highlight";

export interface Editor {
  /** Returns the selected text or, without a selection, all of it. */
  selected(): string;
  replace(text: string): void;
  destroy(): void;
}

export interface EditorOptions {
  text: string;
  complete: CompletionSource;
  onChange(text: string): void;
  onRun(): void;
}

const COLORS = HighlightStyle.define([
  { tag: [tags.keyword, tags.typeName], color: "var(--accent)", fontWeight: "600" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--warn)" },
  { tag: tags.comment, color: "var(--muted)" },
]);

const THEME = EditorView.theme({
  "&": { maxHeight: "45vh" },
  "&.cm-focused": { outline: "2px solid var(--accent)", outlineOffset: "-2px" },
  ".cm-scroller": { fontFamily: "var(--mono)" },
  ".cm-content": { minHeight: "9rem", padding: "0.6rem 0", caretColor: "var(--text)" },
  ".cm-gutters": { background: "transparent", color: "var(--muted)", border: "none", paddingLeft: "0.5rem" },
  ".cm-placeholder": { color: "var(--muted)" },
  ".cm-tooltip": { background: "var(--surface)", border: "1px solid var(--edge)" },
});

export function createEditor(host: HTMLElement, options: EditorOptions): Editor {
  // In a shadow root CodeMirror uses constructed style sheets, which the content security policy
  // allows; in the document it would add a style element.
  const root = host.attachShadow({ mode: "open" });
  const run = (): boolean => {
    options.onRun();
    return true;
  };
  const view = new EditorView({
    doc: options.text,
    root,
    parent: root,
    extensions: [
      // Tab moves the focus unless a completion is open.
      keymap.of([{ key: "Mod-Enter", run }, { key: "Tab", run: acceptCompletion }, ...defaultKeymap, ...historyKeymap]),
      history(),
      lineNumbers(),
      autocompletion(),
      sql({ dialect: PostgreSQL, upperCaseKeywords: true }),
      PostgreSQL.language.data.of({ autocomplete: options.complete }),
      syntaxHighlighting(COLORS),
      placeholder("SELECT * FROM system.datasets"),
      THEME,
      EditorView.lineWrapping,
      EditorView.contentAttributes.of({ "aria-label": "SQL" }),
      EditorView.updateListener.of((update) => update.docChanged && options.onChange(update.state.doc.toString())),
    ],
  });
  view.focus();
  return {
    selected() {
      const { from, to } = view.state.selection.main;
      return from === to ? view.state.doc.toString() : view.state.sliceDoc(from, to);
    },
    replace(text) {
      view.dispatch({ changes: { from: 0, to: view.state.doc.length, insert: text } });
      view.focus();
    },
    destroy: () => view.destroy(),
  };
}
