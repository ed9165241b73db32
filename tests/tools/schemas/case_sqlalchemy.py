"""SQLAlchemy's ORM: generated ids, relationships, violations, upserts and row locks."""

import sqlalchemy as sa
from common import expect, sqlalchemy_url
from psycopg import errors
from sqlalchemy import orm
from sqlalchemy.dialects.postgresql import insert


class Base(orm.DeclarativeBase):
    pass


class Author(Base):
    __tablename__ = "tools_authors"
    id = orm.mapped_column(sa.Integer, primary_key=True)
    email = orm.mapped_column(sa.String(80), nullable=False, unique=True)
    visits = orm.mapped_column(sa.Integer, nullable=False, server_default="0")
    books = orm.relationship("Book", cascade="all, delete-orphan")


class Book(Base):
    __tablename__ = "tools_books"
    __table_args__ = (sa.CheckConstraint("pages > 0"),)
    id = orm.mapped_column(sa.BigInteger, sa.Identity(start=100), primary_key=True)
    author_id = orm.mapped_column(sa.ForeignKey(Author.id), nullable=False, index=True)
    pages = orm.mapped_column(sa.Integer, nullable=False)


class Ticket(Base):
    __tablename__ = "tools_tickets"
    id = orm.mapped_column(sa.Integer, sa.Sequence("tools_ticket_ids", start=7), primary_key=True)


def expect_violation(session, row, error):
    session.add(row)
    try:
        session.commit()
    except sa.exc.IntegrityError as found:
        assert isinstance(found.orig, error), found
        session.rollback()
    else:
        raise AssertionError(f"no {error.__name__}")


def check(urls, _directory):
    def engine():
        return sa.create_engine(sqlalchemy_url(next(urls)), poolclass=sa.NullPool)

    Base.metadata.drop_all(engine())
    for _ in range(2):
        Base.metadata.create_all(engine())

    # The ORM inserts several objects in one statement, and relies on the order of their ids.
    books, tickets = [], []
    for node in range(3):
        with orm.Session(engine()) as session:
            authors = [Author(email=f"{node}.{n}@example.com") for n in range(3)]
            for n, author in enumerate(authors):
                author.books = [Book(pages=10 * n + 1), Book(pages=10 * n + 2)]
            ticket = Ticket()
            session.add_all([*authors, ticket])
            session.flush()
            books += [(it.id, it.email, book.id, book.pages) for it in authors for book in it.books]
            tickets.append((ticket.id,))
            session.commit()
    joined = """SELECT a.id, a.email, b.id, b.pages
        FROM tools_authors a JOIN tools_books b ON b.author_id = a.id"""
    expect(next(urls), joined, books)
    expect(next(urls), "SELECT DISTINCT id FROM tools_tickets", tickets)
    assert min(book[2] for book in books) == 100 and min(tickets) == (7,), (books, tickets)

    first, email = books[0][:2]
    with orm.Session(engine()) as session:
        expect_violation(session, Author(email=email), errors.UniqueViolation)
        expect_violation(session, Book(author_id=first, pages=0), errors.CheckViolation)
        upsert = insert(Author).values(email=email)
        visit = {"visits": Author.visits + 1}
        session.execute(upsert.on_conflict_do_update(index_elements=["email"], set_=visit))
        session.commit()
        session.get(Author, first, with_for_update=True).visits += 1
        session.delete(session.get(Author, books[-1][0]))
        session.commit()
    expect(next(urls), "SELECT id, visits FROM tools_authors WHERE visits > 0", [(first, 2)])
    expect(next(urls), "SELECT count(*) FROM tools_books", [(16,)])

    Base.metadata.drop_all(engine())
    expect(next(urls), "SELECT 1 FROM pg_sequences WHERE sequencename LIKE 'tools_books%'", [])
