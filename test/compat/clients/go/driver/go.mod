module ottla-compat/driver

go 1.27.5
