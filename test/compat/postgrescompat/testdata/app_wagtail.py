"""Runs the site that `wagtail start` generates, with only its database settings changed."""

import os
import subprocess
import sys
from pathlib import Path

import django
from django.apps import apps
from django.core.management import call_command
from django.test import Client

from steps import equal, step

subprocess.check_call([Path(sys.executable).with_name("wagtail"), "start", "garden"])
database = {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}
Path("garden/garden/settings/local.py").write_text(
    "from .base import INSTALLED_APPS\n"
    "INSTALLED_APPS = list(dict.fromkeys([*INSTALLED_APPS, 'django.contrib.postgres']))\n"
    f"DATABASES = {{'default': {database}}}\n"
)
sys.path.insert(0, "garden")
os.environ["DJANGO_SETTINGS_MODULE"] = "garden.settings.dev"
django.setup()
pages = apps.get_model("home.HomePage").objects
browser = Client()

with step("`migrate`"):
    call_command("migrate", verbosity=0)
    home = pages.get()

with step("publishing in the admin site"):
    browser.force_login(apps.get_model("auth.User").objects.create_superuser("ann"))
    for slug, title in {"roses": "Pruning roses", "trees": "Trees to prune in winter", "soil": "Soil"}.items():
        form = {"title": title, "slug": slug, "action-publish": "1"}
        equal(browser.post(f"/admin/pages/add/home/homepage/{home.id}/", form).status_code, 302)
    for path in ("/roses/", "/admin/", f"/admin/pages/{home.id}/", "/admin/reports/site-history/"):
        equal((path, browser.get(path).status_code), (path, 200))

with step("ranked search and autocompletion"):
    equal([page.slug for page in pages.search("pruned")], ["roses", "trees"])
    equal([page.slug for page in pages.autocomplete("win")], ["trees"])
    equal("Pruning roses" in browser.get("/search/?query=rose").text, True)

with step("moving and deleting pages"):
    pages.get(slug="roses").move(pages.get(slug="soil"), pos="last-child")
    pages.get(slug="trees").delete()
    equal([browser.get(path).status_code for path in ("/soil/roses/", "/trees/")], [200, 404])

with step("`update_index`"):
    call_command("update_index", verbosity=0)
    equal([page.slug for page in pages.search("pruned")], ["roses"])
