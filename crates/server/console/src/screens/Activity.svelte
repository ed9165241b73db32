<!-- The queries and periodic jobs of this node. -->
<script lang="ts">
  import Ask from "../components/Ask.svelte";
  import Grid from "../components/Grid.svelte";
  import LongText from "../components/LongText.svelte";
  import Panel from "../components/Panel.svelte";
  import type { Job, RunningQuery } from "../generated/alluvium/v1/admin_pb";
  import { Role } from "../generated/alluvium/v1/lake_pb";
  import type { Action } from "../lib/actions.svelte";
  import { runSql } from "../lib/api";
  import { count, duration, NONE, time } from "../lib/format";
  import { live } from "../lib/live.svelte";

  const TONES: Record<string, string> = { running: "good", paused: "warn", failing: "bad" };

  function cancel({ id }: RunningQuery): Action {
    return {
      title: `Cancel query ${id}`,
      explanation: "The query stops, and its client gets an error.",
      verb: "Cancel query",
      async run() {
        const result = await runSql(`SELECT cancel_query(${id})`, { local: true });
        const wasRunning = result.rows[0]?.values[0]?.text === "true";
        return wasRunning ? `Cancelled query ${id}.` : `Query ${id} had already ended.`;
      },
    };
  }

  function toggle({ name, state }: Job): Action {
    const verb = state === "paused" ? "Resume" : "Pause";
    return {
      title: `${verb} the ${name} job`,
      explanation: "This applies to all members, and also after a restart. Work that has begun is finished.",
      verb,
      async run() {
        await runSql(`ALTER SYSTEM ${verb} JOB ${name}`);
        return `${verb}d the ${name} job.`;
      },
    };
  }
</script>

{#if live.current && live.can(Role.READER)}
  {const { queries, queryCount, jobs, user } = $derived(live.current)}
  <Panel title="Queries on this node">
    {#snippet controls()}
      {#if queryCount > queries.length}<span class="muted">The oldest {queries.length} of {count(queryCount)}</span>{/if}
    {/snippet}
    <Grid
      label="Queries"
      columns={["#ID", "User", "State", "#Time", "#Rows", "#Files read", "Distribution", "SQL", "Actions"]}
      items={queries}
      key={(it) => it.id}
      empty="No query is running."
    >
      {#snippet row(query)}
        <th scope="row" class="number">{query.id}</th>
        <td>{query.user ?? NONE}</td>
        <td><span class={["badge", { good: !query.waiting }]}>{query.waiting ? "waiting" : "running"}</span></td>
        <td class="number">{duration(query.elapsedMs)}</td>
        <td class="number">{count(query.rows)}</td>
        <td class="number">{count(query.filesRead)}</td>
        <td>
          {query.nodes ? `${count(query.stages)} stages` : "local"}
          {#each query.nodes?.split("; ") ?? [] as share (share)}<div class="muted">{share}</div>{/each}
        </td>
        <td class="detail"><code><LongText text={query.sql} /></code></td>
        <td class="actions">
          {#if live.can(Role.ADMIN) || query.user === user}<Ask text="Cancel" action={cancel(query)} local />{/if}
        </td>
      {/snippet}
    </Grid>
  </Panel>

  <Panel title="Jobs">
    {#snippet controls()}<span class="muted">A job on standby runs only on the leader</span>{/snippet}
    <Grid
      label="Jobs"
      columns={["Job", "State", "#Runs", "#Failures", "Last success (UTC)", "Progress and last error", "Actions"]}
      items={jobs}
      empty="No jobs."
    >
      {#snippet row(job)}
        <th scope="row">{job.name}</th>
        <td><span class="badge {TONES[job.state] ?? ''}">{job.state}</span></td>
        <td class="number">{count(job.runs)}</td>
        <td class="number">{count(job.failures)}</td>
        <td class="nowrap">{time(job.lastSuccessMs)}</td>
        <td class="detail">
          {job.progress ?? ""}
          {#if job.lastError}<p class={job.state === "failing" ? "error" : "muted"}>Last error: {job.lastError}</p>{/if}
        </td>
        <td class="actions">
          {#if job.pausable && live.can(Role.ADMIN)}
            <Ask text={job.state === "paused" ? "Resume" : "Pause"} action={toggle(job)} />
          {/if}
        </td>
      {/snippet}
    </Grid>
  </Panel>
{:else}
  <p class="placeholder">Queries and jobs are shown only with the global reader role.</p>
{/if}
