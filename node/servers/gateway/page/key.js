// The key that the page sends. It is kept for this tab only, and never in a cookie or an address.

const STORED_AS = "key";

export const hasKey = () => sessionStorage.getItem(STORED_AS) !== null;

/** The headers that carry the key, if there is one. */
export const keyHeaders = () => (hasKey() ? { authorization: `Bearer ${sessionStorage.getItem(STORED_AS)}` } : {});

const form = document.getElementById("key-form");

/** Whether the page waits for a key. */
export const asksForKey = () => !form.hidden;

/** Shows the form in the place of the page, with why the last key was refused. */
export function askForKey(refusal) {
  document.getElementById("key-refused").textContent = hasKey() ? refusal.message : "";
  sessionStorage.removeItem(STORED_AS);
  document.getElementById("forget-key").hidden = true;
  form.hidden = false;
  document.body.classList.add("locked");
  form.elements.key.focus();
}

form.addEventListener("submit", (event) => {
  event.preventDefault();
  sessionStorage.setItem(STORED_AS, form.elements.key.value.trim());
  location.reload();
});

document.getElementById("forget-key").hidden = !hasKey();
document.getElementById("forget-key").addEventListener("click", () => {
  sessionStorage.removeItem(STORED_AS);
  location.reload();
});
