"""Named actors that send each other money. Kill any peer meanwhile: the balances are the same.

shoal dev -n 3 --allow-exec -- python3 bank.py
"""

from __future__ import annotations

import sys
import time

import shoal

ACCOUNTS, OPENING, TRANSFERS = 6, 10_000, 120


class Account:
    def __init__(self, balance: int) -> None:
        self.balance = balance

    def deposit(self, amount: int) -> None:
        self.balance += amount

    def transfer(self, to: shoal.NamedActor, amount: int) -> None:
        # The lower balance and the call are stored together, or neither is.
        if amount <= self.balance:
            self.balance -= amount
            to.deposit(amount)

    def read(self) -> int:
        return self.balance


def main() -> None:
    mesh = shoal.connect()
    if not isinstance(mesh, shoal.Mesh):
        sys.exit("this needs a mesh: shoal dev -n 3 --allow-exec -- python3 bank.py")
    names = [f"bank/account-{number}" for number in range(ACCOUNTS)]
    accounts = [mesh.named_actor(Account, name, args=[OPENING]) for name in names]
    for n in range(TRANSFERS):
        accounts[n % ACCOUNTS].transfer(accounts[(n * n + 1) % ACCOUNTS], n).result()
        if n == TRANSFERS // 2:
            print(f"{n} transfers are made", file=sys.stderr, flush=True)
    while any(actor.unsent for actor in mesh.named_actors("bank/")):
        time.sleep(0.05)
    for name, account in zip(names, accounts):
        print(name, account.read().result())


if __name__ == "__main__":
    main()
