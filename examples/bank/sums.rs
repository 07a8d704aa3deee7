//! The example's balances are those of a bank on one machine.

use std::process::Command;

#[test]
fn actors_on_three_peers_of_which_one_is_killed_make_each_transfer_once() {
    let output = Command::new(env!("CARGO_BIN_EXE_bank")).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && said.contains("killed a peer"), "{said}");
    let mut balances = [10_000; 6];
    for n in 0..120 {
        balances[n % 6] -= n;
        balances[(n * n + 1) % 6] += n;
    }
    let expected = balances.iter().enumerate().map(|(number, balance)| format!("bank/account-{number} {balance}\n"));
    assert_eq!(String::from_utf8_lossy(&output.stdout), expected.collect::<String>());
}
