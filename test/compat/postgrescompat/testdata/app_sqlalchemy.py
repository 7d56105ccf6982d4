from datetime import datetime
from decimal import Decimal
from pathlib import Path

import sqlalchemy as sa
from alembic import command
from alembic.config import Config
from sqlalchemy.dialects.postgresql import ARRAY, JSONB, insert
from sqlalchemy.orm import DeclarativeBase, Mapped, Session, joinedload, mapped_column, relationship

from steps import URL, equal, raises, step


class Base(DeclarativeBase):
    pass


class Customer(Base):
    __tablename__ = "customers"
    id: Mapped[int] = mapped_column(primary_key=True)
    name: Mapped[str] = mapped_column(sa.String(50), unique=True, comment="Display name")
    profile: Mapped[dict[str, int] | None] = mapped_column(JSONB)
    tags: Mapped[list[str] | None] = mapped_column(ARRAY(sa.Text))
    orders: Mapped[list["Order"]] = relationship(passive_deletes=True)


class Order(Base):
    __tablename__ = "orders"
    id: Mapped[int] = mapped_column(sa.Identity(), primary_key=True)
    customer_id: Mapped[int] = mapped_column(sa.ForeignKey("customers.id", ondelete="CASCADE"), index=True)
    total: Mapped[Decimal] = mapped_column(sa.Numeric(8, 2))
    state: Mapped[str] = mapped_column(sa.Enum("new", "paid", name="state"), server_default="new")
    placed: Mapped[datetime] = mapped_column(server_default=sa.func.now())


url = URL.replace("postgresql:", "postgresql+psycopg:")
engine = sa.create_engine(url)
command.init(Config("alembic.ini"), "migrations")
env = Path("migrations/env.py")
env.write_text(env.read_text().replace("target_metadata = None", "target_metadata = config.attributes['metadata']"))
config = Config("alembic.ini", attributes={"metadata": Base.metadata})
config.set_main_option("sqlalchemy.url", url)

with step("Alembic's `revision --autogenerate` and `upgrade`"):
    command.revision(config, autogenerate=True)
    command.upgrade(config, "head")
    equal(sorted(sa.inspect(engine).get_table_names()), ["alembic_version", "customers", "orders"])

with step("`check`"):
    command.check(config)

with step("ORM"), Session(engine) as session:
    orders = [Order(total=Decimal("1.25")), Order(total=Decimal("2.50"))]
    session.add_all([Customer(name="ann", profile={"age": 30}, tags=["a", "b"], orders=orders), Customer(name="bob")])
    session.commit()
    ann = session.query(Customer).options(joinedload(Customer.orders)).order_by(Customer.id).first()
    equal([order.state for order in ann.orders], ["new", "new"])
    total = sa.func.sum(Order.total)
    totals = sa.select(Customer.name, total).outerjoin(Order).group_by(Customer.id).order_by(total.desc())
    equal(session.execute(totals).all(), [("bob", None), ("ann", Decimal("3.75"))])

with step("JSONB and arrays"), Session(engine) as session:
    for condition in Customer.profile["age"].as_integer() > 9, Customer.tags.contains(["b"]), Customer.tags[1] == "a":
        equal(session.scalars(sa.select(Customer.name).where(condition)).all(), ["ann"])

with step("upserts and savepoints"), Session(engine) as session:
    upsert = insert(Customer).values(name="bob").on_conflict_do_update(index_elements=["name"], set_={"tags": ["c"]})
    equal(session.execute(upsert.returning(Customer.id, Customer.tags)).one(), (2, ["c"]))
    with raises(sa.exc.IntegrityError), session.begin_nested():
        session.add(Order(customer_id=99, total=1))
    session.execute(sa.delete(Customer).where(Customer.name == "ann"))
    equal(session.query(Order).count(), 0)

with step("reflection"):
    table = sa.Table("orders", sa.MetaData(), autoload_with=engine)
    equal((table.c.state.type.enums, table.c.total.type.scale, table.c.id.identity.start), (["new", "paid"], 2, 1))
    equal([(key.target_fullname, key.ondelete) for key in table.foreign_keys], [("customers.id", "CASCADE")])

with step("`downgrade`"):
    command.downgrade(config, "base")
    equal(sa.inspect(engine).get_table_names(), ["alembic_version"])
