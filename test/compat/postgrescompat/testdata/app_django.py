from concurrent.futures import ThreadPoolExecutor
from datetime import date
from decimal import Decimal
from io import StringIO
from pathlib import Path

import django
from database import DATABASES  # the example in the manual
from django.apps import apps
from django.conf import settings
from django.contrib import admin
from django.core.management import call_command
from django.db import IntegrityError, connection, transaction
from django.db.models import Avg, Count, Exists, F, OuterRef, Q, Sum, Window
from django.db.models.functions import Rank, TruncYear
from django.test import Client
from django.urls import path

from steps import equal, raises, step

settings.configure(
    DATABASES=DATABASES,
    SECRET_KEY="test",
    ROOT_URLCONF=__name__,
    ALLOWED_HOSTS=["testserver"],
    STATIC_URL="/static/",
    DEFAULT_AUTO_FIELD="django.db.models.BigAutoField",
    INSTALLED_APPS=[
        "library",
        *(f"django.contrib.{a}" for a in ("admin", "auth", "contenttypes", "sessions", "messages")),
    ],
    MIDDLEWARE=[
        "django.contrib.sessions.middleware.SessionMiddleware",
        "django.contrib.auth.middleware.AuthenticationMiddleware",
        "django.contrib.messages.middleware.MessageMiddleware",
    ],
    TEMPLATES=[
        {
            "BACKEND": "django.template.backends.django.DjangoTemplates",
            "APP_DIRS": True,
            "OPTIONS": {"context_processors": ["django.contrib.auth.context_processors.auth"]},
        }
    ],
)
django.setup()
Author, Book, User = map(apps.get_model, ["library.Author", "library.Book", "auth.User"])
admin.site.register(Author, date_hierarchy="joined", search_fields=["name"], list_display=["name"])
urlpatterns = [path("admin/", admin.site.urls)]
titles = Book.objects.order_by("title").values_list("title", flat=True)


def manage(*args: str) -> str:
    out = StringIO()
    call_command(*args, stdout=out)
    return out.getvalue()


with step("`migrate` with auth and admin"):
    manage("makemigrations", "library")
    manage("migrate")
    equal(apps.get_model("auth.Permission").objects.count(), 32)
    assert "No migrations to apply" in manage("migrate")

with step("bulk writes"):
    ann, bob = Author.objects.bulk_create([Author(name="Ann"), Author(name="Bob")])
    books = Book.objects.bulk_create(
        Book(author=author, title=title, price=price, published=date(year, 5, 1), details={"pages": pages})
        for author, title, price, year, pages in [
            (ann, "A_1", "10.25", 2020, 9),
            (ann, "AB1", "5.50", 2021, 10),
            (bob, "C", "7.00", 2021, 200),
        ]
    )
    books[0].stock = 7
    equal(Book.objects.bulk_update(books, ["stock"]), 3)
    equal(Author.objects.update_or_create(name="Ann"), (ann, False))
    Author.objects.bulk_create([Author(name="Ann")], ignore_conflicts=True)
    equal(Author.objects.get(token=ann.token).joined, ann.joined)

with step("lookups"):
    equal(list(titles.filter(title__icontains="a_")), ["A_1"])
    equal(list(titles.filter(title__regex=r"B\d", published__year=2021, author__name__iexact="ANN")), ["AB1"])
    equal(list(titles.annotate(half=F("stock") / 2).filter(half=3)), ["A_1"])
    equal(Author.objects.get(Exists(Book.objects.filter(author=OuterRef("pk"), price__gt=10))), ann)
    equal(list(titles.iterator(2)), ["AB1", "A_1", "C"])

with step("JSON"):
    equal(list(titles.filter(details__pages__gt=9)), ["AB1", "C"])
    equal(list(titles.filter(details__contains={"pages": 9}, details__has_key="pages")), ["A_1"])

with step("aggregation"):
    authors = Author.objects.annotate(n=Count("book", filter=Q(book__stock=0)), mean=Avg("book__price"))
    equal([(a.name, a.n, a.mean) for a in authors.order_by("name")], [("Ann", 1, Decimal("7.875")), ("Bob", 1, 7)])
    years = Book.objects.values(year=TruncYear("published")).annotate(total=Sum("price")).order_by("year")
    equal(years.last(), {"year": date(2021, 1, 1), "total": Decimal("12.50")})
    equal(list(titles.annotate(r=Window(Rank(), partition_by="author", order_by="price")).filter(r=2)), ["A_1"])

with step("constraints"):
    with transaction.atomic():
        with raises(IntegrityError), transaction.atomic():
            Book.objects.update(stock=F("stock") - 1)
        equal(Book.objects.aggregate(n=Sum("stock")), {"n": 7})
    with raises(IntegrityError), transaction.atomic():
        Book.objects.update(author_id=999)

with step("`select_for_update`"), ThreadPoolExecutor(4) as threads:

    def restock(count: int) -> None:
        with transaction.atomic():
            book = Book.objects.select_for_update().get(title="C")
            book.stock += count
            book.save()
        connection.close()

    list(threads.map(restock, range(10)))
    equal(Book.objects.get(title="C").stock, 45)

with step("admin site"):
    user = User.objects.create_superuser("admin")
    user.book_set.set(books)
    browser = Client()
    browser.force_login(user)
    assert ">Bob<" in browser.get("/admin/library/author/?q=bo").text
    equal(browser.post(f"/admin/library/author/{bob.pk}/delete/", {"post": "yes"}, follow=True).status_code, 200)
    equal((user.book_set.count(), user.logentry_set.count()), (2, 1))

with step("`inspectdb`"):
    source = manage("inspectdb", "library_book", "library_author")
    for part in "ForeignKey('LibraryAuthor'", "max_digits=8, decimal_places=2", "unique=True, max_length=50", "BigAuto":
        assert part in source, source

with step("schema changes and their reversal"):
    Path("library/migrations/0002_change.py").write_text("""
from django.db import migrations, models
class Migration(migrations.Migration):
    dependencies = [("library", "0001_initial")]
    operations = [
        migrations.AddField("book", "language", models.CharField(max_length=2, default="en")),
        migrations.AlterField("book", "title", models.CharField(max_length=200, unique=True)),
        migrations.RenameField("book", "price", "cost"),
    ]""")
    manage("migrate")
    equal(connection.cursor().execute("SELECT language FROM library_book WHERE cost > 10").fetchall(), [("en",)])
    manage("migrate", "library", "zero")
    assert "library_book" not in connection.introspection.table_names()

with step("`flush`"):
    manage("flush", "--no-input")
    equal(User.objects.create_user("first").pk, 1)
