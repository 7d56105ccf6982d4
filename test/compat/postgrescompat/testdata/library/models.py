import uuid

from django.db import models
from django.db.models.functions import Now


class Author(models.Model):
    name = models.CharField(max_length=50, unique=True)
    token = models.UUIDField(default=uuid.uuid4)
    joined = models.DateTimeField(db_default=Now())


class Book(models.Model):
    author = models.ForeignKey(Author, models.CASCADE)
    readers = models.ManyToManyField("auth.User", blank=True)
    title = models.CharField(max_length=100, db_index=True)
    price = models.DecimalField(max_digits=8, decimal_places=2)
    stock = models.PositiveIntegerField(default=0)
    published = models.DateField()
    details = models.JSONField(default=dict, blank=True)
