// Package everyday tests common git workflows. Three people and a forge work on one protected
// branch with ordinary git commands. A fully signed history must be deployed without further
// action. A history with an unsigned commit must be refused. After the printed repair, the unsigned
// change must wait until someone runs its printed approval command.
package everyday
