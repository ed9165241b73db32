// Changes of users, tokens, grants and views.

import type { MessageInitShape } from "@bufbuild/protobuf";

import {
  type ChangeAccessRequestSchema,
  type ExpiringSecretSchema,
  RedactionKind,
  Role,
  type User,
  type View,
  type ViewColumn,
  type ViewDefinition,
} from "../generated/alluvium/v1/lake_pb";
import type { Action, Field, Values } from "./actions.svelte";
import { caller, identifier, lake, runSql } from "./api";

const SECRET_BYTES = 20;
/** By the value of `Role`. */
const ROLES = ["none", "reader", "writer", "admin"];
const UNIT_MS: Record<string, number> = { s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 };
const LIFETIME: Field = { name: "lifetime", label: "Expires in", placeholder: "never, or such as 12h or 90d", optional: true };

export function roleName(role: Role): string {
  return ROLES[role] ?? "unknown";
}

async function change(change: MessageInitShape<typeof ChangeAccessRequestSchema>["change"]): Promise<void> {
  await lake.changeAccess({ caller, change });
}

type SecretChange = MessageInitShape<typeof ExpiringSecretSchema>["change"];

/** Makes a change that creates a secret, with the lifetime that the dialog specifies. */
async function changeWithLifetime(values: Values, secretChange: SecretChange): Promise<void> {
  const lifetime = values(LIFETIME.name);
  if (lifetime === "" || lifetime === "never") return change(secretChange);
  const [, amount, unit = ""] = /^([1-9]\d{0,5}) ?(\w)$/.exec(lifetime) ?? [];
  const unitMs = UNIT_MS[unit];
  if (unitMs === undefined) throw new Error(`invalid lifetime “${lifetime}”: use a positive number with s, m, h or d`);
  const expiresAtMs = BigInt(Date.now() + Number(amount) * unitMs);
  return change({ case: "expiring", value: { expiresAtMs, change: secretChange } });
}

/** The server stores only a verifier of it. */
function newSecret(): string {
  const random = crypto.getRandomValues(new Uint8Array(SECRET_BYTES));
  return Array.from(random, (byte) => byte.toString(16).padStart(2, "0")).join("");
}

export function addUser(): Action {
  return {
    title: "Add a user",
    explanation: "A global role applies to every table and view. With none, the user has only what is granted.",
    verb: "Add",
    fields: [
      { name: "name", label: "Name" },
      { name: "role", label: "Global role", options: ROLES },
      { ...LIFETIME, label: "First token expires in" },
    ],
    async run(values) {
      const [name, secret] = [values("name"), { name: "first", text: newSecret() }];
      await changeWithLifetime(values, { case: "createUser", value: { name, role: ROLES.indexOf(values("role")), secret } });
      return { token: `${name}.${secret.text}` };
    },
  };
}

export function setRole({ name: user, role }: User): Action {
  return {
    title: `Change the role of ${user}`,
    explanation: "Each role includes the privileges of those before it.",
    verb: "Save",
    fields: [{ name: "role", label: "Global role", options: ROLES, value: roleName(role) }],
    async run(values) {
      await change({ case: "setRole", value: { user, role: ROLES.indexOf(values("role")) } });
      return `The global role of ${user} is ${values("role")}.`;
    },
  };
}

export function grant({ name: user }: User): Action {
  return {
    title: `Change a grant of ${user}`,
    explanation:
      "Sets the user's role on one table or view, or with SCHEMA.* on all of a schema, including later ones. The role none revokes it.",
    verb: "Save",
    fields: [
      { name: "on", label: "Table, view or schema", placeholder: "orders or sales.*" },
      { name: "role", label: "Role", options: ROLES.slice(0, Role.ADMIN), value: "reader" },
    ],
    async run(values) {
      await change({ case: "setGrant", value: { user, on: values("on"), role: ROLES.indexOf(values("role")) } });
      return `The role of ${user} on ${values("on")} is ${values("role")}.`;
    },
  };
}

export function addToken({ name: user, secrets }: User): Action {
  return {
    title: `Create a token for ${user}`,
    explanation: "The user's other tokens stay valid.",
    verb: "Create",
    fields: [{ name: "name", label: "Name of the token", placeholder: "laptop" }, LIFETIME],
    async run(values) {
      const secret = { name: values("name"), text: newSecret() };
      // The server would replace it, which revokes the old one.
      if (secrets.includes(secret.name)) throw new Error(`${user} already has a token named ${secret.name}`);
      await changeWithLifetime(values, { case: "putSecret", value: { user, secret } });
      return { token: `${user}.${secret.text}` };
    },
  };
}

export function revokeToken({ name: user, secrets }: User): Action {
  return {
    title: `Revoke a token of ${user}`,
    explanation: "Clients that use the token can no longer authenticate.",
    verb: "Revoke",
    fields: [{ name: "name", label: "Token", options: secrets }],
    typedName: user,
    async run(values) {
      await change({ case: "dropSecret", value: { user, name: values("name") } });
      return `Revoked the token ${values("name")} of ${user}.`;
    },
  };
}

export function removeUser({ name }: User): Action {
  return {
    title: `Remove ${name}`,
    explanation: "Removes the user with all their tokens and privileges.",
    verb: "Remove",
    typedName: name,
    async run() {
      await change({ case: "dropUser", value: name });
      return `Removed ${name}.`;
    },
  };
}

/** Returns a column's redaction as SQL has it, if it has one. */
function redactionOf({ redaction }: ViewColumn): string | undefined {
  if (redaction === undefined) return undefined;
  const { kind, prefix, suffix } = redaction;
  return kind === RedactionKind.MASK ? `MASK(${prefix}, ${suffix})` : RedactionKind[kind];
}

/** Returns the query of a simple view. */
export function selectOf({ base, columns, filter }: ViewDefinition): string {
  const selected = columns.map(({ name, source = name }) =>
    source === name ? identifier(name) : `${identifier(source)} AS ${identifier(name)}`,
  );
  const redacted = columns.filter((it) => it.redaction).map((it) => `${identifier(it.name)} ${redactionOf(it)}`);
  const clauses = [
    `SELECT ${selected.join(", ")}`,
    `FROM ${identifier(base)}`,
    filter && `WHERE ${filter}`,
    redacted.length > 0 && `WITH REDACTION (${redacted.join(", ")})`,
  ];
  return clauses.filter(Boolean).join("\n");
}

/** Creates a view, or replaces `existing`. */
export function putView(existing?: View & { query?: string }): Action {
  // The stored query lacks the names from CREATE VIEW name (columns).
  const names = existing?.definition ? undefined : existing?.columns.map(identifier).join(", ");
  const placeholder = "SELECT id, mail FROM staff WHERE site <> 'Bonn'\nWITH REDACTION (mail HASH)";
  return {
    title: existing ? `Change view ${existing.name}` : "Add a view",
    explanation: existing
      ? "Its grants are kept. Its hashed values change. Unless it is a simple view, it then reads with your privileges."
      : "A view is a named query. One that only selects columns and rows of a table can also redact values.",
    verb: "Save",
    fields: [
      ...(existing ? [] : [{ name: "name", label: "Name" }]),
      { name: "query", label: "Definition", kind: "lines", placeholder, value: existing?.query },
      ...(names ? [{ name: "columns", label: "Column names, in order", value: names, optional: true }] : []),
    ],
    async run(values) {
      const name = existing?.name ?? values("name");
      const columns = values("columns") && ` (${values("columns")})`;
      await runSql(`CREATE ${existing ? "OR REPLACE " : ""}VIEW ${identifier(name)}${columns} AS ${values("query")}`);
      return `Saved view ${name}.`;
    },
  };
}

export function dropView(name: string): Action {
  return {
    title: `Drop view ${name}`,
    explanation: "Its grants are dropped with it. No rows are deleted.",
    verb: "Drop",
    typedName: name,
    async run() {
      await lake.dropView({ caller, name });
      return `Dropped view ${name}.`;
    },
  };
}
