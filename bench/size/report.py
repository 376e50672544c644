"""Runs every table of tables/ and prints them. A file there has a function tables(quick), which yields Tables."""
import importlib.util
import json
import math
import sys
from pathlib import Path

HERE = Path(__file__).parent


def exponent(sizes, values):
    """Between the last two sizes; None where there is nothing to compare."""
    pairs = [(size, value) for size, value in zip(sizes, values) if value]
    if len(pairs) < 2:
        return None
    (size1, value1), (size2, value2) = pairs[-2:]
    return round(math.log(value2 / value1) / math.log(size2 / size1), 2)


def show(table):
    print(f"\n{table.title}", flush=True)
    print(f"| {table.what} | " + " | ".join(f"{size:,}" for size in table.sizes) + " | exponent | aim |")
    print("|---" * (len(table.sizes) + 3) + "|")
    for name, row in table.rows.items():
        values = [row["values"].get(size) for size in table.sizes]
        grown = exponent(table.sizes, values)
        cells = ["–" if value is None else f"{value:.3g}" if value < 100 else f"{value:,.0f}" for value in values]
        print(f"| {name} | " + " | ".join(cells) + f" | {'–' if grown is None else grown} | {row['aim'] or ''} |", flush=True)


def main():
    quick, as_json = "--quick" in sys.argv, "--json" in sys.argv
    only = next((argument[len("--only="):] for argument in sys.argv if argument.startswith("--only=")), None)
    answer = {"benchmark": "size"}
    for file in sorted((HERE / "tables").glob("*.py")):
        if only not in (None, file.stem):
            continue
        spec = importlib.util.spec_from_file_location(file.stem, file)
        module = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(module)
        for table in module.tables(quick):
            answer[table.title] = {
                name: {"values": row["values"], "exponent": exponent(table.sizes, [row["values"].get(size) for size in table.sizes]), "aim": row["aim"]}
                for name, row in table.rows.items()}
            if not as_json:
                show(table)
    if as_json:
        print(json.dumps(answer))


main()
