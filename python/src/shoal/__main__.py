"""``python -m shoal`` is the command ``shoal``, also where its folder is not in ``PATH``."""

import os
import sys

from ._error import Error
from ._transport.process import command

if __name__ == "__main__":
    try:
        program = command()
    except Error as error:
        sys.exit(str(error))
    os.execv(program, [program, *sys.argv[1:]])
