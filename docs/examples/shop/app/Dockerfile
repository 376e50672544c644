FROM python:3-alpine
RUN pip install --no-cache-dir psycopg2-binary
COPY app.py /app.py
USER nobody
CMD ["python3", "/app.py"]
