"""Find the credentials and personal details among positional arguments, for which a Mock has no names."""

import ast
import linecache
import re
from functools import lru_cache
from itertools import islice
from types import CodeType
from typing import Final

from sagaproof._intercept.function_calls import FunctionCall
from sagaproof._wire.messages import Request
from sagaproof._wire.normalize import leaves, plain
from sagaproof._wire.personal_details import names_a_detail
from sagaproof.saga.redaction import is_secret

_TAKES_A_PASSWORD: Final = re.compile(
    r"(log_?[io]n|sign_?in|auth|authenticate|(set|change|update|check|verify)\w*passw(or)?d)$", re.IGNORECASE
)


def with_secret_arguments(request: Request, call: FunctionCall) -> Request:
    """Note the arguments that the caller's source names like credentials, or else the last one of a login."""
    positions: tuple[int, ...] = ()
    if call.caller is not None and call.args:
        positions = _secret_positions(call.caller.f_code, call.caller.f_lasti, len(call.args))
    secrets = [call.args[position] for position in positions]
    # With a signature, or with the password as a keyword, the last argument may be the user.
    is_unnamed = "args" in (request.params or ()) and not any(map(is_secret, call.kwargs))
    if not secrets and is_unnamed and _TAKES_A_PASSWORD.search(request.target.path):
        secrets = [value for value in call.args if isinstance(value, str | bytes)][-1:]
    texts = {str(plain(value)) for value in secrets if isinstance(value, str | bytes | int)}
    if not texts:
        return request
    paths = tuple(path for path, text in leaves(plain(request.params)) if text in texts)
    return request._replace(secret_params=paths)


@lru_cache(maxsize=1024)
def _secret_positions(code: CodeType, offset: int, count: int) -> tuple[int, ...]:
    """Return the positions of arguments such as `password` in the call at an offset, if it has `count`."""
    first, last, start, end = next(islice(code.co_positions(), offset // 2, None))
    if first is None or last is None:
        return ()
    # Columns count bytes.
    lines = [linecache.getline(code.co_filename, number).encode() for number in range(first, last + 1)]
    lines[-1] = lines[-1][:end]
    lines[0] = lines[0][start:]
    source = b"".join(lines).decode(errors="replace")
    # For a chain of methods over several lines, the position starts at the name of the last one.
    try:
        call = ast.parse(f"({source}\n)", mode="eval").body
    except SyntaxError, ValueError:
        return ()
    if not isinstance(call, ast.Call) or len(call.args) > count:
        return ()
    # A mock with `autospec` also gets the instance, and `*args` may stand for several. So count from the end.
    numbered = enumerate(call.args, count - len(call.args))
    return tuple(position for position, argument in numbered if _names_a_secret(argument))


def _names_a_secret(node: ast.expr) -> bool:
    """Whether an expression is like `password`, `settings.API_KEY` or `os.environ["DB_PASSWORD"]`."""
    if not isinstance(node, ast.Constant) and names_a_detail(ast.unparse(node)):
        return True
    match node:
        case ast.Name(id=name) | ast.Attribute(attr=name) | ast.Subscript(slice=ast.Constant(str(name))):
            return is_secret(name) or name == "pw"
        case ast.Call(func=ast.Attribute(attr="get" | "getenv"), args=[ast.Constant(str(name)), *_]):
            return is_secret(name)
        case ast.Call(func=ast.Attribute(attr="encode" | "decode" | "strip", value=inner)):
            return _names_a_secret(inner)
        case ast.Call(func=function):
            return _names_a_secret(function)
    return False
