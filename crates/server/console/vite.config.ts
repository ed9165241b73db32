import { svelte } from "@sveltejs/vite-plugin-svelte";
import { defineConfig } from "vite";

// The server embeds the output by file name (crates/server/src/http/console.rs), so the names have
// no hashes.
export default defineConfig({
  base: "./",
  plugins: [svelte()],
  build: {
    assetsInlineLimit: 0,
    cssCodeSplit: false,
    license: { fileName: "licenses.txt" },
    modulePreload: false,
    reportCompressedSize: false,
    rolldownOptions: {
      output: {
        entryFileNames: "console.js",
        chunkFileNames: "[name].js",
        assetFileNames: "console[extname]",
      },
    },
  },
});
