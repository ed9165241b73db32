<!-- The users with their roles, grants and tokens. Others than administrators see only themselves. -->
<script lang="ts">
  import Ask from "../../components/Ask.svelte";
  import Grid from "../../components/Grid.svelte";
  import Loaded from "../../components/Loaded.svelte";
  import Pager from "../../components/Pager.svelte";
  import Panel from "../../components/Panel.svelte";
  import { Role } from "../../generated/alluvium/v1/lake_pb";
  import { addToken, addUser, grant, removeUser, revokeToken, roleName, setRole } from "../../lib/access_actions";
  import { actions } from "../../lib/actions.svelte";
  import { lake } from "../../lib/api";
  import { NONE, time } from "../../lib/format";
  import { live } from "../../lib/live.svelte";
  import { Resource } from "../../lib/resource.svelte";

  const PAGE = 25;
  const REFRESH_MS = 5_000;

  let offset = $state(0);
  const isAdmin = $derived(live.can(Role.ADMIN));
  const listed = new Resource((signal) => {
    void actions.done;
    return lake.listUsers({}, { signal });
  }, REFRESH_MS);
</script>

<Panel title="Users">
  {#snippet controls()}{#if isAdmin}<Ask text="Add user" action={addUser()} />{/if}{/snippet}
  <Loaded resource={listed}>
    {#snippet children({ users })}
      <Grid
        label="Users"
        columns={["User", "Global role", "Grants", "Tokens", ...(isAdmin ? ["Actions"] : [])]}
        items={users.slice(offset, offset + PAGE)}
        key={(it) => it.name}
        empty="No users."
      >
        {#snippet row(user)}
          <th scope="row">{user.name}</th>
          <td><span class={["badge", { accent: user.role === Role.ADMIN }]}>{roleName(user.role)}</span></td>
          <td class="detail">{user.grants.map(({ on, role }) => `${roleName(role)} on ${on}`).join(", ") || NONE}</td>
          <td>
            {#each user.secrets as name (name)}
              {const expiry = $derived(user.expiries.find((it) => it.name === name)?.expiresAtMs)}
              <p>
                {name}
                {#if expiry !== undefined && expiry <= live.receivedAt}
                  <span class="badge bad" title="{time(expiry)} UTC">expired</span>
                {:else if expiry !== undefined}
                  <span class="muted nowrap">expires {time(expiry)} UTC</span>
                {/if}
              </p>
            {:else}
              {NONE}
            {/each}
          </td>
          {#if isAdmin}
            <td class="actions">
              <Ask text="Role" action={setRole(user)} />
              <Ask text="Grant" action={grant(user)} />
              <Ask text="New token" action={addToken(user)} />
              {#if user.secrets.length > 0}<Ask text="Revoke token" action={revokeToken(user)} />{/if}
              <Ask text="Remove" action={removeUser(user)} />
            </td>
          {/if}
        {/snippet}
      </Grid>
      <Pager {offset} size={PAGE} total={users.length} go={(to) => (offset = to)} />
    {/snippet}
  </Loaded>
</Panel>
