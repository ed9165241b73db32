"""Steps of users and their privileges."""

from model import MAIN, User
from row_steps import insert, is_allowed
from steps import Step, need, step
from trial import Trial


@step(1.5, "users", "views")
def create_user(trial: Trial, s: Step):
    """Replaces any user of that name."""
    if s.user in trial.model.users:
        drop_user(trial, s)
    user = User(s.user, f"password-of-step-{s.number}", s.choose([None, None, "writer"]))
    role = f" IN ROLE {user.role}" if user.role else ""
    trial.execute(MAIN, f"CREATE USER {user.name} WITH PASSWORD '{user.password}'{role}")
    trial.model.users[user.name] = user


@step(0.2, "users")
def drop_user(trial: Trial, s: Step):
    user = need(trial.model.users.pop(s.user, None))
    trial.execute(MAIN, f"DROP USER {user.name}")
    # Its views still refer to it.
    user.role, user.grants, user.schema_grants = None, {}, {}
    for consumer in trial.model.named_consumers.values():
        if consumer.owner is user:
            consumer.owner = None


@step(0.7, "users")
def change_role(trial: Trial, s: Step):
    user = need(trial.model.users.get(s.user))
    if user.role:
        trial.execute(MAIN, f"REVOKE {user.role} FROM {user.name}")
        user.role = None
    else:
        user.role = s.choose(["reader", "writer"])
        trial.execute(MAIN, f"GRANT {user.role} TO {user.name}")


@step(3, "users", "views")
def grant(trial: Trial, s: Step):
    user, view = need(trial.model.users.get(s.user)), trial.model.views.get(s.view)
    target = view if view and s.flag else need(trial.model.live(MAIN).get(s.table))
    need(target.id not in user.grants)
    role = "reader" if target is view else s.choose(["reader", "writer"])
    privilege = {"reader": "SELECT", "writer": "ALL"}[role]
    trial.execute(MAIN, f"GRANT {privilege} ON {target.name} TO {user.name}")
    user.grants[target.id] = role


@step(1, "users")
def grant_or_revoke_schema(trial: Trial, s: Step):
    user, schema = need(trial.model.users.get(s.user)), s.choose(["public", "s"])
    if user.schema_grants.pop(f"{schema}.*", None):
        trial.execute(MAIN, f"REVOKE ALL ON SCHEMA {schema} FROM {user.name}")
        return
    privilege, role = ("ALL", "writer") if s.flag else ("SELECT", "reader")
    trial.execute(MAIN, f"GRANT {privilege} ON ALL TABLES IN SCHEMA {schema} TO {user.name}")
    user.schema_grants[f"{schema}.*"] = role


@step(0.5, "users")
def revoke(trial: Trial, s: Step):
    user = need(trial.model.users.get(s.user))
    targets = [*trial.model.live(MAIN).values(), *trial.model.views.values()]
    target = s.choose([it for it in targets if it.id in user.grants])
    trial.execute(MAIN, f"REVOKE ALL ON {target.name} FROM {user.name}")
    del user.grants[target.id]


@step(1, "users")
def insert_as_user(trial: Trial, s: Step):
    user, table = need(trial.model.users.get(s.user)), trial.table(s)
    text, state = insert(trial, table, table.now, s)
    allowed = user.can_write(table) and is_allowed(trial, table, table.now, state)
    if trial.execute(s.branch, text, allowed, user):
        table.write(state)
