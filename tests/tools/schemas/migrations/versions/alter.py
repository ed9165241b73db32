"""Alters a table that has rows, in one transaction."""

import sqlalchemy as sa
from alembic import op

revision = "alter"
down_revision = "create"

TABLE = "tools_migration_members"


def upgrade():
    op.add_column(TABLE, sa.Column("role", sa.String(20), nullable=False, server_default="member"))
    op.drop_index("tools_members_by_email", TABLE)
    op.alter_column(TABLE, "email", type_=sa.String(120), nullable=False)
    op.alter_column(TABLE, "age", type_=sa.BigInteger, nullable=True)
    op.alter_column(TABLE, "badge", type_=sa.Integer, postgresql_using="badge::integer")
    op.create_unique_constraint("tools_member_email", TABLE, ["team_id", "email"])
    op.create_index("tools_members_by_badge", TABLE, ["badge"], unique=True)


def downgrade():
    op.drop_index("tools_members_by_badge", TABLE)
    op.drop_constraint("tools_member_email", TABLE)
    op.alter_column(TABLE, "badge", type_=sa.Text)
    op.alter_column(TABLE, "age", type_=sa.Integer, nullable=False)
    op.alter_column(TABLE, "email", type_=sa.String(80), nullable=True)
    op.create_index("tools_members_by_email", TABLE, ["email"])
    op.drop_column(TABLE, "role")
