"""The settings of Django's test suite."""

import os
import warnings

DATABASES = {
    alias: {
        "ENGINE": "django.db.backends.postgresql",
        "HOST": "127.0.0.1",
        "PORT": os.environ["PGPORT"],
        "NAME": "kalam",
        "TEST": {"NAME": "kalam"},
    }
    for alias in ("default", "other")
}
SECRET_KEY = "test"
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
USE_TZ = False
TEST_RUNNER = "runner_django.Runner"

# Kalam has no database named postgres, and the suite turns warnings into errors.
warnings.filterwarnings("ignore", "Normally Django will use a connection")
