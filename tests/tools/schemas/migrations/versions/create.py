"""Creates tables with generated ids, constraints and indexes."""

import sqlalchemy as sa
from alembic import op

revision = "create"
down_revision = None


def upgrade():
    op.create_table(
        "tools_migration_teams",
        sa.Column("id", sa.Integer, primary_key=True),
        sa.Column("name", sa.String(40), nullable=False, comment="Shown to members."),
        sa.Column("budget", sa.Numeric(10, 2)),
        sa.Column("created", sa.DateTime(timezone=True), server_default=sa.func.now()),
        sa.UniqueConstraint("name", name="tools_team_name"),
    )
    op.create_table(
        "tools_migration_members",
        sa.Column("id", sa.BigInteger, sa.Identity(), primary_key=True),
        sa.Column("team_id", sa.Integer, sa.ForeignKey("tools_migration_teams.id"), nullable=False),
        sa.Column("email", sa.String(80)),
        sa.Column("age", sa.Integer, nullable=False),
        sa.Column("badge", sa.Text),
        sa.CheckConstraint("age >= 0", name="tools_member_age"),
    )
    op.create_index("tools_members_by_team", "tools_migration_members", ["team_id"])
    op.create_index("tools_members_by_email", "tools_migration_members", ["email"])


def downgrade():
    op.drop_table("tools_migration_members")
    op.drop_table("tools_migration_teams")
