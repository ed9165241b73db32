<!-- The connectors, which follow tables of other databases. -->
<script lang="ts">
  import Ask from "../components/Ask.svelte";
  import Grid from "../components/Grid.svelte";
  import Loaded from "../components/Loaded.svelte";
  import LongText from "../components/LongText.svelte";
  import Panel from "../components/Panel.svelte";
  import { Role } from "../generated/alluvium/v1/lake_pb";
  import { type Action, actions } from "../lib/actions.svelte";
  import { caller, lake, runSql, textRows } from "../lib/api";
  import { NONE, sentence } from "../lib/format";
  import { live } from "../lib/live.svelte";
  import { Resource } from "../lib/resource.svelte";
  import { href, MAIN } from "../lib/route.svelte";

  const REFRESH_MS = 5_000;
  const SELECT = `SELECT dataset, state, url, source_table, "position", pause_reason, verification FROM system.connectors ORDER BY dataset`;
  const TONES: Record<string, string> = { following: "good", paused: "bad", diverged: "bad" };

  const isAdmin = $derived(live.can(Role.ADMIN));
  const job = $derived(live.current?.jobs.find((it) => it.name === "import"));
  const listed = new Resource(async (signal) => {
    void actions.done;
    return live.can(Role.READER) ? textRows(await runSql(SELECT, { local: true }, signal)) : [];
  }, REFRESH_MS);

  function resume(name: string): Action {
    return {
      title: `Resume the connector of ${name}`,
      explanation: "The connector copies its source table again, and then follows it.",
      verb: "Resume",
      async run() {
        await lake.resumeConnector({ caller, name });
        return `Resumed the connector of ${name}.`;
      },
    };
  }

  function verify(name: string, repair: boolean): Action {
    const verb = repair ? "Repair" : "Verify";
    return {
      title: `${verb} ${name}`,
      explanation: `The connector reads all rows of its source, and ${repair ? "copies the key ranges that differ" : "compares them"}.`,
      verb,
      async run() {
        await lake.verifyConnector({ caller, name, repair });
        return `Requested a verification of ${name}.`;
      },
    };
  }

  function drop(name: string): Action {
    return {
      title: `Drop the connector of ${name}`,
      explanation: "Drops the connector, and the replication slot of a source's last one. The rows stay.",
      verb: "Drop",
      typedName: name,
      async run() {
        const { warning = "" } = await lake.dropConnector({ caller, name });
        return `Dropped the connector of ${name}. ${sentence(warning)}`;
      },
    };
  }
</script>

{#if live.can(Role.READER)}
  {#if job?.state === "paused"}
    <p class="banner warn">The import job is paused, so no connector runs.</p>
  {:else if job?.state === "failing"}
    <p class="banner bad"><b>The import job is failing:</b> {job.lastError}</p>
  {/if}
  <Panel title="Connectors">
    {#snippet controls()}
      <span class="muted">{job?.state === "standby" ? "The leader's console shows lag and errors" : (job?.progress ?? "")}</span>
    {/snippet}
    <Loaded resource={listed}>
      <Grid
        label="Connectors"
        columns={["Table", "State", "Verification", "Source", "Source table", "Position", ...(isAdmin ? ["Actions"] : [])]}
        items={listed.value ?? []}
        key={([name]) => name}
        empty="No connectors. “alluvium import --follow” creates one."
      >
        {#snippet row([name = "", state = "", url, source, position = NONE, reason, verification = NONE])}
          <th scope="row">
            {#if name.endsWith(".*")}{name}{:else}<a href={href("tables", { name, branch: MAIN })}>{name}</a>{/if}
          </th>
          <td>
            <span class="badge {TONES[state] ?? ''}">{state}</span>
            {#if reason}<p class="error">{reason}</p>{/if}
          </td>
          <td>{verification}</td>
          <td class="detail"><code>{url}</code></td>
          <td>{source}</td>
          <td class="detail"><code><LongText text={position} /></code></td>
          {#if isAdmin}
            <td class="actions">
              {#if state === "paused"}
                <Ask text="Resume" action={resume(name)} />
              {:else if state === "diverged"}
                <Ask text="Repair" action={verify(name, true)} />
              {:else}
                <Ask text="Verify" action={verify(name, false)} />
              {/if}
              <Ask text="Drop" action={drop(name)} />
            </td>
          {/if}
        {/snippet}
      </Grid>
    </Loaded>
  </Panel>
{:else}
  <p class="placeholder">Connectors are shown only with the global reader role.</p>
{/if}
