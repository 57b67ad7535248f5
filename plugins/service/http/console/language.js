// The language of the console: the one that the user has chosen, or else the browser's.
import { CHINESE } from "./zh.js";

const STORAGE_KEY = "tenon-language";

const wanted = [localStorage.getItem(STORAGE_KEY), ...navigator.languages].find((tag) => /^(en|zh)\b/.test(tag));
export const language = wanted?.startsWith("zh") ? "zh-CN" : "en";

/** Translates a string literal. The values replace {0}, {1} and so on, and are never translated. */
export function tr(text, ...values) {
  const pattern = language === "en" ? text : (CHINESE.get(text) ?? text);
  return pattern.replace(/\{(\d)\}/g, (_, i) => values[i]);
}

/** Translates what index.html has, and sets up its switch. */
export function translateFrame() {
  document.documentElement.lang = language;
  const nav = document.querySelector("nav");
  nav.ariaLabel = tr("Pages");
  for (const a of nav.children) a.textContent = tr(a.textContent);
  const choice = document.getElementById("language");
  choice.value = language;
  choice.onchange = () => {
    localStorage.setItem(STORAGE_KEY, choice.value);
    location.reload();
  };
}
