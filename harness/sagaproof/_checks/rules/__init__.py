"""The rules that judge an action without declarations, by comparing its runs."""
