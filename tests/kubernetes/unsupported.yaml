# Extended cases that are not run and count as not passed, one per line: "CaseName: reason".
