-- SPDX-License-Identifier: Apache-2.0
-- Shoal from Lua, through Neovim's MessagePack-RPC client.
--
--     nvim --headless --clean -S client.lua +qa!
local shoal = vim.fn.sockconnect('tcp', '127.0.0.1:7401', {rpc = true})
vim.rpcrequest(shoal, 'hello', {string_errors = true})          -- or Neovim hides the message
local seen = vim.rpcrequest(shoal, 'get', 'carts', 'ann', {})
local words = vim.fn.split(table.concat(seen.values, ' ') .. ' tea')
local cart = table.concat(vim.fn.uniq(vim.fn.sort(words)), ' ')
vim.rpcrequest(shoal, 'put', 'carts', 'ann', cart, {context = seen.context})
print(vim.rpcrequest(shoal, 'get', 'carts', 'ann').values[1])   -- tea, and what was there
