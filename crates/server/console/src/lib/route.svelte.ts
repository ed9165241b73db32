// The location after `#`, which holds the screen and everything that is selected on it.

export type Params = Record<string, string | number | bigint | undefined>;

export const MAIN = "main";
/** The other screens show what belongs to the whole cluster. */
const BRANCH_SCREENS = ["tables", "log", "sql"];

/** Returns a link, by default on the selected branch. Undefined and empty parameters are left out. */
export function href(screen: string, params: Params = {}): string {
  const branch = params["branch"] ?? route.text("branch");
  const all = { ...params, branch: branch === MAIN ? undefined : branch };
  const given = Object.entries(all).filter(([, value]) => value !== undefined && value !== "");
  const query = given.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`);
  return `#/${screen}${query.length === 0 ? "" : "?"}${query.join("&")}`;
}

class Route {
  #hash = $state(location.hash);
  #url = $derived(new URL(this.#hash.replace(/^#\/*/, ""), "console:/"));
  screen = $derived(this.#url.pathname.slice(1) || "overview");
  hasBranches = $derived(BRANCH_SCREENS.includes(this.screen));
  /** The branch that this screen reads and writes. */
  branch = $derived((this.hasBranches && this.text("branch")) || MAIN);

  constructor() {
    addEventListener("hashchange", () => (this.#hash = location.hash));
  }

  text(name: string): string | undefined {
    return this.#url.searchParams.get(name) ?? undefined;
  }

  /** Returns a parameter that is a log index or a count. */
  number(name: string): bigint | undefined {
    const text = this.text(name) ?? "";
    return /^\d{1,18}$/.test(text) ? BigInt(text) : undefined;
  }

  /** Returns a link to this screen with some parameters changed. */
  with(params: Params): string {
    return href(this.screen, { ...Object.fromEntries(this.#url.searchParams), ...params });
  }

  /** Changes parameters without a new entry in the browser's history. */
  replace(params: Params): void {
    history.replaceState(null, "", this.with(params));
    this.#hash = location.hash;
  }
}

export const route = new Route();
