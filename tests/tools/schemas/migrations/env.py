"""The Alembic environment of case_alembic.py, with the tables as the last revision leaves them."""

import os

import sqlalchemy as sa
from alembic import context

METADATA = sa.MetaData()
sa.Table(
    "tools_migration_teams",
    METADATA,
    sa.Column("id", sa.Integer, primary_key=True),
    sa.Column("name", sa.String(40), nullable=False, comment="Shown to members."),
    sa.Column("budget", sa.Numeric(10, 2)),
    sa.Column("created", sa.DateTime(timezone=True), server_default=sa.func.now()),
    sa.UniqueConstraint("name", name="tools_team_name"),
)
sa.Table(
    "tools_migration_members",
    METADATA,
    sa.Column("id", sa.BigInteger, sa.Identity(), primary_key=True),
    sa.Column("team_id", sa.ForeignKey("tools_migration_teams.id"), nullable=False),
    sa.Column("email", sa.String(120), nullable=False),
    sa.Column("age", sa.BigInteger),
    sa.Column("badge", sa.Integer),
    sa.Column("role", sa.String(20), nullable=False, server_default="member"),
    sa.CheckConstraint("age >= 0", name="tools_member_age"),
    sa.UniqueConstraint("team_id", "email", name="tools_member_email"),
    sa.Index("tools_members_by_team", "team_id"),
    sa.Index("tools_members_by_badge", "badge", unique=True),
)


def is_ours(name, kind, _parents):
    return kind != "table" or name.startswith("tools_migration_")


with sa.create_engine(os.environ["DATABASE_URL"]).connect() as connection:
    context.configure(
        connection=connection,
        target_metadata=METADATA,
        version_table="tools_migration_version",
        include_name=is_ours,
        compare_server_default=True,
    )
    with context.begin_transaction():
        context.run_migrations()
