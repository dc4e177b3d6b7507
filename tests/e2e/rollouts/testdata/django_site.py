"""A Django site that enforces HTTPS. With TRUST_PROXY=no, it ignores X-Forwarded-Proto."""

import os
from wsgiref.simple_server import make_server

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse, HttpResponseRedirect
from django.urls import path

trusts_proxy = os.environ["TRUST_PROXY"] != "no"
settings.configure(
    ALLOWED_HOSTS=["django.test"],
    MIDDLEWARE=["django.middleware.security.SecurityMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
    SECURE_PROXY_SSL_HEADER=("HTTP_X_FORWARDED_PROTO", "https") if trusts_proxy else None,
    SECURE_SSL_REDIRECT=True,
    TIME_ZONE="UTC",
    USE_I18N=False,
)
urlpatterns = [
    path("", lambda request: HttpResponseRedirect("/login/")),
    path("login/", lambda request: HttpResponse("login")),
]
make_server("", 8080, get_wsgi_application()).serve_forever()
